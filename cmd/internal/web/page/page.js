'use strict';
// Updates the page by server-sent events. Without JavaScript the browser reloads the page periodically.
{
  const silence = 15000; // milliseconds without an event after which the page is marked as out of date
  const retry = 3000; // milliseconds
  const staleTitle = 'No answer: ';
  const stale = document.getElementById('stale');
  let heard = new Date();

  // change updates an element to a new version. It changes only what differs, so that selections, focus and animations stay.
  const change = (old, fresh) => {
    if (old.nodeName !== fresh.nodeName) {
      old.replaceWith(fresh);
      return;
    }
    if (old.matches?.('#past .column:has(:checked)')) return; // the command for a chosen point in time must not move
    if (old.nodeType !== Node.ELEMENT_NODE) {
      if (old.data !== fresh.data) old.data = fresh.data;
      return;
    }
    for (const a of [...old.attributes]) if (!fresh.hasAttribute(a.name) && a.name !== 'open') old.removeAttribute(a.name);
    for (const a of fresh.attributes) if (old.getAttribute(a.name) !== a.value) old.setAttribute(a.name, a.value);
    const before = [...old.childNodes], after = [...fresh.childNodes];
    after.forEach((n, i) => i < before.length ? change(before[i], n) : old.append(n));
    before.slice(after.length).forEach(n => n.remove());
  };

  // filter hides the resources whose row lacks one of the typed words.
  const filter = () => {
    const words = (document.getElementById('filter')?.value ?? '').toLowerCase().split(/\s+/);
    const rows = [...document.querySelectorAll('#resources tbody tr')];
    for (const row of rows) {
      const text = `${row.textContent} ${row.dataset.words ?? ''}`.toLowerCase();
      row.hidden = !words.every(word => text.includes(word));
    }
    const noMatch = document.getElementById('no-match');
    if (!noMatch) return;
    noMatch.textContent = 'No resource matches the filter.';
    noMatch.hidden = rows.some(row => !row.hidden);
  };
  document.addEventListener('input', filter);
  document.body.classList.add('scripted');

  // keepFocus calls update. If that gives the focused row to another resource, the focus follows its own.
  const keepFocus = update => {
    const focused = document.activeElement, card = focused.closest('.card'), target = focused.getAttribute('href');
    update();
    if (!card || !target || (focused.isConnected && focused.getAttribute('href') === target)) return;
    [...card.querySelectorAll('a')].find(link => link.getAttribute('href') === target)?.focus();
  };

  const show = message => {
    heard = new Date();
    stale.hidden = true;
    document.title = document.title.replace(staleTitle, '');
    keepFocus(() => {
      for (const [id, html] of Object.entries(JSON.parse(message.data))) {
        const old = document.getElementById(id), template = document.createElement('template');
        template.innerHTML = html;
        if (old) change(old, template.content.firstElementChild);
      }
      filter();
    });
  };
  const connect = () => {
    const source = new EventSource(document.body.dataset.live);
    source.onmessage = show;
    // The browser asks for the next event by itself, but not after an answer other than 200, as a proxy gives while marsd restarts.
    source.onerror = () => { if (source.readyState === EventSource.CLOSED) setTimeout(connect, retry); };
  };
  connect();
  setInterval(() => {
    if (new Date() - heard < silence || !stale.hidden) return;
    stale.querySelector('time').textContent = document.querySelector('.clock').textContent; // in the zone of all other times
    stale.hidden = false;
    document.title = staleTitle + document.title;
  }, 1000);
}
