"use strict";
// Orders the results of the search. Zensical has no setting for that, so search.py puts this file
// into Zensical's web worker, and has the worker call rank.
const rank = (() => {
  const SETUP = 0, QUERY = 2; // the types of the worker's messages
  const PARTS = ["guide", "reference", "api"];
  const words = html => " " + html.toLowerCase().replace(/(<[^>]*>|[^\p{L}\p{N}])+/gu, " ").trim();

  let sections, query, terms;
  self.addEventListener("message", ({data: {type, data}}) => {
    if (type === SETUP) {
      sections = data.items.map(item => ({
        ...item,
        title: words(`${item.title} ${item.keywords ?? ""}`),
        text: words(item.text),
      }));
    } else if (type === QUERY) {
      query = words(data.input);
      terms = query.trim().split(" ").map(term);
    }
  });

  // A word counts without its ending, and the rarer it is, the more it weighs.
  function term(word) {
    const stem = " " + word.replace(/(.{4,}?)(ing|ed|es|s)$/, "$1");
    const uses = sections.filter(({title, text}) => title.includes(stem) || text.includes(stem)).length;
    return {stem, weight: Math.log(sections.length / (1 + uses))};
  }

  // A word scores up to 1 for its repeats in the text, and 1 for being in a heading.
  function score({part, title, text}) {
    return terms.reduce((sum, {stem, weight}) => {
      const repeats = text.split(stem).length - 1;
      const inHeading = part !== "api" && title.includes(stem);
      return sum + weight * (repeats / (repeats + 1) + Number(inHeading));
    }, 0);
  }

  // The API's many short titles would outrank the guides, so they count only as whole names.
  function closeness({part, title, text}) {
    if (part === "api") {
      if (title.endsWith(query)) return 0;
    } else if (query.split(" ").every(word => title.includes(" " + word))) {
      return 0;
    }
    return title.includes(query) || text.includes(query) ? 1 : 2;
  }

  // The first difference between two keys decides, and the lower one comes first.
  function key(section) {
    const distance = closeness(section);
    return [
      section.part === "contributors",
      distance,
      distance === 2 ? -score(section) : 0,
      PARTS.indexOf(section.part),
      distance === 0 ? section.level : 0,
      -section.text.split(query).length,
    ];
  }

  const hasAllTerms = ({title, text}) => terms.every(({stem}) => title.includes(stem) || text.includes(stem));

  return results => {
    // If a heading has the whole query, sections with only a part of it are noise.
    if (results.some(({id}) => closeness(sections[id]) === 0)) {
      results.splice(0, Infinity, ...results.filter(({id}) => hasAllTerms(sections[id])));
    }
    const keys = new Map(results.map(result => [result, key(sections[result.id])]));
    results.sort((a, b) => keys.get(a).map((value, i) => value - keys.get(b)[i]).find(Boolean) ?? 0);
  };
})();
