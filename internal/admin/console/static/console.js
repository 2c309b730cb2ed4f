// Keeps the part of a page that is marked data-live up to date, and writes times in the reader's zone. Without it the pages show the same, as
// it was when they were loaded.
'use strict'

const pause = 2000 // between two updates, in ms
const patience = 4000 // until an update without an answer marks the page as stale
const limit = 30000 // until it is given up

function localize(root) {
  const format = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })
  for (const time of root.querySelectorAll('time[datetime]')) time.title = format.format(new Date(time.dateTime))
}

let seen = new Date()

// Says why the page is out of date, or without a reason that it no longer is.
function markStale(why) {
  const lost = document.querySelector('#lost')
  lost.querySelector('span').textContent = why
  lost.querySelector('time').textContent = seen.toLocaleTimeString()
  lost.hidden = !why
  document.querySelector('[data-live]').classList.toggle('stale', !!why)
}

// What a link or a button would do.
function meaning(element) {
  const sent = [...element.form?.elements ?? []].filter(field => field.name !== 'once').map(field => field.value)
  return JSON.stringify([element.getAttribute('href'), sent])
}

function show(fresh) {
  const live = document.querySelector('[data-live]')
  const focused = document.activeElement
  if (live.contains(focused) && focused.matches('input, textarea, select')) return
  const meant = meaning(focused)
  Idiomorph.morph(live, fresh, {
    callbacks: {
      beforeAttributeUpdated: name => name !== 'open', // what people have opened stays open
      beforeNodeMorphed: (old, next) => old.name !== 'once' || next.name !== 'once', // an update between two clicks must not make two forms of one
    },
  })
  if (meaning(focused) !== meant) focused.blur() // Enter must not do what the user has not chosen
}

async function update() {
  const silent = 'The worker does not answer.'
  const late = setTimeout(markStale, patience, silent)
  try {
    const answer = await fetch(location.href, { headers: { Accept: 'text/html', 'Statefun-Update': '1' }, signal: AbortSignal.timeout(limit) })
    if (answer.redirected) return location.assign(answer.url) // to log in again
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html')
    const fresh = page.querySelector('[data-live]')
    if (answer.ok && fresh) {
      localize(fresh)
      show(fresh)
      seen = new Date()
      markStale('')
    } else {
      const why = page.querySelector('.sentence')?.textContent.replace(/\.$/, '')
      markStale(why ? `This page cannot be updated: ${why}.` : silent)
    }
  } catch {
    markStale(silent)
  } finally {
    clearTimeout(late)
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

// The Back button loads a form anew, and the browser puts its input back. It has to be the same form too, or it would count twice.
const once = document.querySelector('form.edit [name=once]')
if (once) {
  if (performance.getEntriesByType('navigation')[0]?.type === 'back_forward' && history.state?.once) once.value = history.state.once
  history.replaceState({ once: once.value }, '')
}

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
