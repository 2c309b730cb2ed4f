"use strict";
// Orders the results of the search. Zensical has no setting for that, so search.py puts this file
// into Zensical's web worker, and has the worker call rank.
const rank = (() => {
  const SETUP = 0, QUERY = 2; // the types of the worker's messages
  const PARTS = ["guide", "reference", "api"];
  const words = html => " " + html.toLowerCase().replace(/(<[^>]*>|[^\p{L}\p{N}])+/gu, " ").trim();

  let sections, query;
  self.addEventListener("message", ({data: {type, data}}) => {
    if (type === SETUP) {
      sections = data.items.map(item => ({...item, title: words(item.title), text: words(item.text)}));
    } else if (type === QUERY) {
      query = words(data.input);
    }
  });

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
      PARTS.indexOf(section.part),
      distance === 0 ? section.level : 0,
      -section.text.split(query).length,
    ];
  }

  return results => {
    const keys = new Map(results.map(result => [result, key(sections[result.id])]));
    results.sort((a, b) => keys.get(a).map((value, i) => value - keys.get(b)[i]).find(Boolean) ?? 0);
  };
})();
