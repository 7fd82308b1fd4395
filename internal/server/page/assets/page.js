// Says whether the page follows the registry, lets the browser answer its user between two events, and copies commands.
htmx.config.morphIgnore.push("open"); // Details stay as the reader has left them.

const fresh = document.getElementById("fresh");
const stale = document.getElementById("stale");
let title = document.title;
let latest = Date.now();

function fail(reason) {
  fresh.textContent = "no response since " + new Date(latest).toISOString().slice(11, 19) + " UTC";
  fresh.className = "mark warn";
  stale.textContent = reason + " The data below may be stale.";
  document.title = reason + " - Rollcall";
}

function lost() {
  if (fresh.classList.contains("warn")) return;
  if (document.getElementById("readonly")) fail('"registry ui" has ended, or reaches no node.');
  else fail("This registry node is not responding. Open the page of another node.");
}

function alive() {
  latest = Date.now();
  fresh.textContent = "live, times in UTC";
  fresh.className = "mark ok";
  stale.textContent = "";
  document.title = title;
}

document.addEventListener("htmx:sse:before:connection", (event) => {
  if (event.detail.connection.attempt > 0) lost();
});

document.addEventListener("htmx:sse:before:message", (event) => {
  if (event.detail.message.event === "failure") { // "registry ui" says why it gets nothing from the nodes.
    event.detail.cancelled = true;
    fail(event.detail.message.data);
    return;
  }
  alive();
  event.detail.waitUntil(new Promise((done) => setTimeout(done)));
});

document.addEventListener("htmx:sse:after:message", () => {
  const summary = document.getElementById("summary"); // A host's page has none.
  if (summary) document.title = title = summary.dataset.title;
});

// Without TLS a page has no navigator.clipboard, but it may copy its selection.
document.addEventListener("click", ({ target }) => {
  if (!target.matches(".copy")) return;
  getSelection().selectAllChildren(target.previousElementSibling);
  if (!document.execCommand("copy")) return;
  target.textContent = "Copied";
  setTimeout(() => (target.textContent = "Copy"), 2000);
});

// A node that hangs closes nothing. One that works sends something every 4 seconds.
setInterval(() => {
  if (!document.hidden && Date.now() - latest > 8000) lost();
}, 1000);

// The browser shows a page as it was when its user comes back to it.
window.addEventListener("pageshow", (event) => {
  if (event.persisted) location.reload();
});
