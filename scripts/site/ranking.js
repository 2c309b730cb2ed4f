"use strict";
// Orders the results of the search. Zensical has no setting for that, so search.py puts this file
// into Zensical's web worker, and has the worker call rank.
const rank = (() => {
  const SETUP = 0, QUERY = 2; // the types of the worker's messages
  const PARTS = ["guide", "reference", "api"];
  const FILLERS = new Set("a an and are can do does for how i is my of or s the to what why with".split(" "));
  // Where a section has the query, from the best place to the worst.
  const IS_PAGE = 0, IS_KEYWORD = 1, IN_HEADING = 2, IN_KEYWORD = 3, ELSEWHERE = 4;

  const words = html => (html.toLowerCase().replace(/<[^>]*>/g, " ").match(/[\p{L}\p{N}]+/gu) ?? [])
    .filter(word => !FILLERS.has(word));

  // All forms and spellings of a word have the same stem, which need not be a word.
  const stem = word => word
    .replace(/(?<=...[iy])s(?=(e[drs]?|ing|ations?)$)/, "z")
    .replace(/(?<=..)ie[sd]$/, "y")
    .replace(/(?<=..[^s])(?<!^http)s$/, "")
    .replace(/(?<=...)our$/, "or")
    .replace(/(?<=...)(?<!^sett|^str|^spe)(ing|ed|e)$/, "")
    .replace(/(?<=..)([a-z])\1$/, "$1");

  const stems = new Map(); // of the manual's words
  const compounds = new Map(); // the words and pairs of headings and keywords, by their stem when written as one word
  let sections, query, terms;

  // This listener runs before Zensical's.
  self.addEventListener("message", ({data: {type, data}}) => {
    if (type === SETUP) {
      sections = data.items.map(readSection);
    } else if (type === QUERY) {
      terms = respell(words(data.input)).map(term);
      query = " " + terms.map(({pattern}) => pattern.trimStart()).join("");
      // Zensical knows no stems, so it must search for each form.
      data.input = [...new Set([data.input, ...terms.flatMap(({forms}) => forms)])].join(" ");
    }
  });

  // Returns the stems of a text, each between spaces.
  function readText(html) {
    const all = words(html);
    for (const word of all) {
      if (!stems.has(word)) stems.set(word, stem(word));
    }
    return ` ${all.map(word => stems.get(word)).join(" ")} `;
  }

  function readName(html) {
    words(html).forEach((word, i, all) => {
      compounds.set(stem(word), [word]);
      if (i > 0) compounds.set(stem(all[i - 1] + word), [all[i - 1], word]);
    });
    return readText(html);
  }

  function readSection({part, level, title, keywords, text}) {
    return {
      part,
      level,
      page: level === 1 ? readText(title.split(":")[0]) : null, // its subjects follow the colon
      title: readName(title),
      keywords: keywords?.split(",").map(readName) ?? [],
      text: readText(text),
    };
  }

  // Joins or splits words as headings and keywords do: "back pressure", "healthcheck".
  function respell(typed) {
    const phrase = ` ${typed.map(stem).join(" ")} `;
    if (sections.some(section => isNamed(section, phrase))) return typed;
    return compounds.get(stem(typed.join(""))) ?? (typed.length > 1 ? typed.flatMap(word => respell([word])) : typed);
  }

  // A word that the manual lacks may be half typed, so it matches the beginnings of words.
  // The rarer a word is, the more it weighs.
  function term(word) {
    const root = stem(word);
    const forms = [...stems.keys()].filter(form => stems.get(form) === root);
    const pattern = forms.length > 0 ? ` ${root} ` : ` ${root}`;
    const uses = sections.filter(section => has(section, pattern)).length;
    return {forms, pattern, weight: Math.log(sections.length / (1 + uses))};
  }

  const has = ({title, text}, pattern) => title.includes(pattern) || text.includes(pattern);
  const isNamed = ({title, keywords}, pattern) => [title, ...keywords].some(name => name.includes(pattern));
  const hasAllTerms = text => terms.every(({pattern}) => text.includes(pattern));

  // A word scores up to 1 for its repeats in the text, 1 for being in the heading or a keyword,
  // and 1 if the section has the query word for word.
  function score(section) {
    const verbatim = has(section, query);
    return terms.reduce((sum, {pattern, weight}) => {
      const repeats = section.text.split(pattern).length - 1;
      const named = section.part !== "api" && isNamed(section, pattern);
      return sum + weight * (repeats / (repeats + 1) + Number(named) + Number(verbatim));
    }, 0);
  }

  // The API's many short titles would outrank the guides, so they count only as whole names.
  function placeOfQuery({part, page, title, keywords}) {
    if (part === "api") return title.endsWith(query) ? IN_HEADING : ELSEWHERE;
    if (page === query) return IS_PAGE;
    if (keywords.includes(query)) return IS_KEYWORD;
    if (hasAllTerms(title)) return IN_HEADING;
    return keywords.some(keyword => hasAllTerms(title + keyword)) ? IN_KEYWORD : ELSEWHERE;
  }

  // The first difference between two keys decides, and the lower one comes first.
  function key(section) {
    const place = placeOfQuery(section);
    return [
      section.part === "contributors",
      place,
      place === ELSEWHERE ? -score(section) : 0,
      PARTS.indexOf(section.part),
      place === IN_HEADING ? section.level : 0,
      -score(section),
    ];
  }

  return results => {
    // If a heading or a keyword has the whole query, sections with only a part of it are noise.
    if (results.some(({id}) => placeOfQuery(sections[id]) !== ELSEWHERE)) {
      results.splice(0, Infinity, ...results.filter(({id}) => hasAllTerms(sections[id].title + sections[id].text)));
    }
    const keys = new Map(results.map(result => [result, key(sections[result.id])]));
    results.sort((a, b) => keys.get(a).map((value, i) => value - keys.get(b)[i]).find(Boolean) ?? 0);
  };
})();
