// Keeps the part of a page that is marked data-live up to date, and writes times in the reader's zone. Without it the pages show the same, as
// it was when they were loaded.
'use strict'

const pause = 2000 // between two updates, in ms

function localize(root) {
  const format = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })
  for (const time of root.querySelectorAll('time[datetime]')) time.title = format.format(new Date(time.dateTime))
}

let seen = new Date()

async function update() {
  const live = document.querySelector('[data-live]')
  const lost = document.querySelector('#lost')
  try {
    const answer = await fetch(location.href, { headers: { Accept: 'text/html', 'Statefun-Update': '1' } })
    if (answer.redirected) return location.assign(answer.url) // to log in again
    const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html').querySelector('[data-live]')
    if (!answer.ok || !fresh) throw new Error(answer.statusText)
    localize(fresh)
    if (!live.contains(document.activeElement) || !document.activeElement.matches('input, textarea, select')) Idiomorph.morph(live, fresh, { callbacks: { beforeAttributeUpdated: name => name !== 'open' } }) // what people have opened stays open
    seen = new Date()
    lost.hidden = true
  } catch {
    lost.querySelector('time').textContent = seen.toLocaleTimeString()
    lost.hidden = false
  }
  setTimeout(next, pause)
}

// A page that nobody looks at asks for nothing.
function next() {
  if (!document.hidden) return update()
  document.addEventListener('visibilitychange', next, { once: true })
}

// The second click of a double click would send a confirmation again, before the first one can be seen.
document.addEventListener('click', event => { if (event.detail > 1 && event.target.name === 'sure') event.preventDefault() })

// The command console prints a link with a token.
const linked = new URLSearchParams(location.hash.slice(1)).get('token')
const login = document.querySelector('form.login')
if (linked && login) {
  history.replaceState(null, '', location.pathname + location.search)
  login.elements.token.value = linked
  login.submit()
}

localize(document)
if (document.querySelector('[data-live]')) setTimeout(next, pause)
