// Progressive enhancement of the operator pages: live refresh, local times, chart values, filters
// and copy buttons. Every page works without this script.
"use strict";

(() => {
  const REFRESH_INTERVAL_MS = 5000;
  const REQUEST_TIMEOUT_MS = 10000;
  const PAUSE_KEY = "parallax.paused";

  const byId = (id) => document.getElementById(id);

  function element(tag, className, text = "") {
    const node = document.createElement(tag);
    node.className = className;
    node.textContent = text;
    return node;
  }

  // Local times. The server renders UTC, which remains in each time's tooltip.

  const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");
  const DAY_SECONDS = 86400;
  const zones = new Intl.DateTimeFormat(undefined, { timeZoneName: "short" });

  /** Formats a date like `strftime`, in the browser's zone. `UTC` stands for that zone's name. */
  function formatTime(date, pattern) {
    const two = (number) => String(number).padStart(2, "0");
    const directives = {
      "%Y": () => date.getFullYear(),
      "%b": () => MONTHS[date.getMonth()],
      "%-d": () => date.getDate(),
      "%H": () => two(date.getHours()),
      "%M": () => two(date.getMinutes()),
      "%F": () => `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`,
      "%T": () => [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(":"),
      UTC: () => zones.formatToParts(date).find((part) => part.type === "timeZoneName").value,
    };
    return pattern.replace(/%-?\w|UTC/g, (name) => directives[name]?.() ?? name);
  }

  /** Returns the pattern that omits the parts of a date that are the same as `now`. */
  function clockPattern(date, now) {
    if (date.toDateString() === now.toDateString()) return "%T";
    return date.getFullYear() === now.getFullYear() ? "%b %-d, %H:%M" : "%b %-d, %Y, %H:%M";
  }

  /** Replaces the labels of a time axis with those of round local times. */
  function localizeAxis(axis) {
    const [from, seconds, step] = ["from", "seconds", "step"].map((name) => Number(axis.dataset[name]));
    const offset = (time) => new Date(time * 1000).getTimezoneOffset() * -60;
    const labels = [];
    for (let index = Math.ceil((from + offset(from)) / step); labels.length < 10; index++) {
      const wall = index * step;
      const time = wall - offset(wall - offset(from));
      const x = (time - from) / seconds;
      if (x > 0.99) break;
      const label = document.createElementNS(axis.namespaceURI, "text");
      const attributes = { x: `${(x * 100).toFixed(2)}%`, y: "100%", dy: 18, "text-anchor": "middle" };
      for (const [name, value] of Object.entries(attributes)) label.setAttribute(name, value);
      label.classList.toggle("minor", index % 2 === 1);
      label.textContent = formatTime(new Date(time * 1000), wall % DAY_SECONDS === 0 ? "%b %-d" : "%H:%M");
      labels.push(label);
    }
    axis.replaceChildren(...labels);
  }

  function localize(page) {
    const now = new Date(page.querySelector("#as-of time")?.dateTime ?? Date.now());
    for (const time of page.querySelectorAll("time[data-format]")) {
      const [date, pattern] = [new Date(time.dateTime), time.dataset.format];
      time.textContent = formatTime(date, pattern === "clock" ? clockPattern(date, now) : pattern);
    }
    for (const input of page.querySelectorAll("input[data-at]")) {
      if (input.dataset.at) input.defaultValue = formatTime(new Date(input.dataset.at), "%FT%H:%M");
    }
    for (const zone of page.querySelectorAll("[data-zone]")) zone.textContent = zones.resolvedOptions().timeZone;
    page.querySelectorAll("g[data-step]").forEach(localizeAxis);
  }

  /** Adds the zone to the local times that a form sends. */
  function sendAsUtc({ target, formData }) {
    for (const { name, value } of target.querySelectorAll("input[data-at]")) {
      if (value) formData.set(name, new Date(value).toISOString());
    }
  }

  // Updating the page in place

  /** Returns whether replacing `node` would disturb the user's text selection. */
  function isSelected(node) {
    const selection = getSelection();
    return !selection.isCollapsed && selection.containsNode(node, true);
  }

  /** Returns whether `node` contains a form field that the user is editing or has changed. */
  function hasDraft(node) {
    const fields = node.querySelectorAll?.("textarea, input[type=text]") ?? [];
    return [...fields].some((f) => f === document.activeElement || f.value !== f.defaultValue);
  }

  /** Returns whether `node` is a list that must not move, because the user has opened an entry. */
  function isHeld(node) {
    return node.hasAttribute("data-hold") && node.querySelector("details[open]") !== null;
  }

  function morphAttributes(current, next) {
    const isUserState = (name) => ["open", "aria-busy", "data-sent"].includes(name);
    for (const name of current.getAttributeNames()) {
      if (!next.hasAttribute(name) && !isUserState(name)) current.removeAttribute(name);
    }
    for (const { name, value } of next.attributes) {
      if (current.getAttribute(name) !== value && !isUserState(name)) {
        current.setAttribute(name, value);
      }
    }
  }

  // A second click must send the same fields as the first, or the server takes it for another action.
  const KEPT = "[data-keep], select, textarea, input:not([type=hidden]), [data-sent] input";

  function morph(current, next) {
    if (current.nodeType !== Node.ELEMENT_NODE) {
      if (current.data !== next.data && !isSelected(current)) current.data = next.data;
    } else if (!current.matches(KEPT) && !isHeld(current)) {
      morphAttributes(current, next);
      morphChildren(current, next);
    }
  }

  /**
   * Makes the children of `current` equal to those of `next`. Elements with an ID are matched by
   * it, and other nodes by order and type, so that existing nodes retain their state.
   */
  function morphChildren(current, next) {
    const key = (node) => node.id || node.nodeName;
    const unused = new Map();
    for (const node of current.childNodes) {
      if (!unused.has(key(node))) unused.set(key(node), []);
      unused.get(key(node)).push(node);
    }
    const wanted = [...next.childNodes].map((node) => {
      const match = unused.get(key(node))?.shift();
      if (match) morph(match, node);
      return match ?? document.importNode(node, true);
    });
    for (const node of [...unused.values()].flat()) {
      if (!hasDraft(node)) node.remove();
    }
    // Moving an element resets its focus and scroll position, so text nodes move around elements,
    // and other elements move around the focused one.
    const elements = wanted.filter((node) => node.nodeType === Node.ELEMENT_NODE);
    const focused = elements.find((node) => node.contains(document.activeElement));
    let following = null;
    for (const node of elements.reverse()) {
      const isPlaced = node.parentNode === current && node.nextElementSibling === following;
      if (!isPlaced && node !== focused) current.insertBefore(node, following);
      following = node;
    }
    following = null;
    for (const node of wanted.reverse()) {
      const isPlaced = node.parentNode === current && node.nextSibling === following;
      if (!isPlaced && node.nodeType !== Node.ELEMENT_NODE) current.insertBefore(node, following);
      following = node;
    }
  }

  // Refreshing

  const live = { timer: 0, isLoading: false, isPaused: false, isEnded: false, isGone: false, isStale: false };

  /** Changes an element's text only if it differs, so that screen readers do not repeat it. */
  function setText(id, text) {
    if (byId(id).textContent !== text) byId(id).textContent = text;
  }

  function showLiveState() {
    let [state, word] = ["live", "Live"];
    if (live.isEnded) [state, word] = ["ended", "Logged out"];
    else if (live.isGone) [state, word] = ["gone", "Deleted"];
    else if (live.isPaused) [state, word] = ["paused", "Paused"];
    else if (live.isStale) [state, word] = ["stale", "Stale"];
    document.body.dataset.live = state;
    setText("live-state", word);
    setText("live-toggle", live.isPaused ? "Resume updates" : "Pause updates");
    byId("live-toggle").hidden = live.isEnded;
    byId("stale").hidden = state !== "stale";
    byId("gone").hidden = state !== "gone";
    byId("ended").hidden = state !== "ended";
    setText("stale-time", byId("as-of").textContent);
  }

  function schedule(delay) {
    clearTimeout(live.timer);
    if (!live.isPaused && !live.isEnded && !document.hidden) live.timer = setTimeout(refresh, delay);
  }

  /** Updates the page. A paused page changes only if the update `isRequested` by the user. */
  async function load(isRequested) {
    const url = document.body.dataset.refresh;
    const response = await fetch(url, {
      cache: "no-store",
      headers: { Accept: "text/html" },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    });
    if (response.status === 401 || new URL(response.url).pathname === "/ui/login") {
      live.isEnded = true;
      return;
    }
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    // A proxy's own 404 lacks the element.
    live.isGone = response.status === 404 && page.querySelector("main.alone") !== null;
    if (!response.ok || !page.getElementById("app")) throw new Error(`HTTP ${response.status}`);
    // The filters may have changed during the request.
    if (url !== document.body.dataset.refresh || (live.isPaused && !isRequested)) return;
    localize(page);
    morph(byId("app"), page.getElementById("app"));
    document.title = page.title;
    showSelection();
    if (hover.chart) showValues(hover.chart, hover.fraction);
  }

  async function refresh(isRequested = false) {
    if (live.isLoading && !isRequested) return;
    live.isLoading = true;
    try {
      await load(isRequested);
      live.isStale = false;
    } catch {
      live.isStale = true;
    }
    live.isLoading = false;
    showLiveState();
    schedule(REFRESH_INTERVAL_MS);
  }

  /** Runs `action` on the tab's storage, which browser settings can disable. */
  function withStorage(action) {
    try {
      return action(sessionStorage);
    } catch {
      return null;
    }
  }

  function startRefreshing() {
    live.isPaused = withStorage((storage) => storage.getItem(PAUSE_KEY)) === "true";
    byId("live-toggle").addEventListener("click", () => {
      live.isPaused = !live.isPaused;
      withStorage((storage) => storage.setItem(PAUSE_KEY, live.isPaused));
      showLiveState();
      schedule(0);
    });
    document.addEventListener("visibilitychange", () => schedule(0));
    showLiveState();
    schedule(REFRESH_INTERVAL_MS);
  }

  // The overview's filters and selection. A refresh keeps the checkboxes of the rows that remain.

  const TYPING_DELAY_MS = 250;
  let typingTimer = 0;
  const checkboxes = () => [...document.querySelectorAll("input[form=bulk]")];

  function applyFilters() {
    const query = String(new URLSearchParams([...new FormData(byId("filters"))].filter(([, value]) => value)));
    document.body.dataset.refresh = query ? `/ui?${query}` : "/ui";
    history.replaceState(null, "", document.body.dataset.refresh);
    refresh(true);
  }

  function showSelection() {
    const [all, boxes] = [byId("select-all"), checkboxes()];
    if (!all) return;
    const count = boxes.filter((box) => box.checked).length;
    all.checked = count > 0 && count === boxes.length;
    all.indeterminate = count > 0 && !all.checked;
    if (byId("selected")) setText("selected", `${count} selected`);
  }

  function handleInput({ target }) {
    if (target.closest("#monitors #filters")) {
      clearTimeout(typingTimer);
      typingTimer = setTimeout(applyFilters, TYPING_DELAY_MS);
    } else if (target.id === "select-all") {
      for (const box of checkboxes()) box.checked = target.checked;
    }
    showSelection();
  }

  // Chart values. They are read from the chart's table, whose rows have their position in `data-x`.

  const hover = { chart: null, fraction: 0, tip: element("div", "tip"), rule: element("div", "rule") };

  function hideValues() {
    hover.chart = null;
    hover.tip.remove();
    hover.rule.remove();
  }

  function showValues(chart, fraction) {
    const table = chart.closest("figure")?.querySelector("table");
    const rows = [...(table?.querySelectorAll("tr[data-x]") ?? [])];
    if (!chart.isConnected || rows.length === 0) return hideValues();
    const distance = (row) => Math.abs(row.dataset.x / 100 - fraction);
    const row = rows.reduce((best, other) => (distance(other) < distance(best) ? other : best));
    const { tip, rule } = Object.assign(hover, { chart, fraction, row });
    const time = row.querySelector("time");
    tip.replaceChildren(element("strong", "", time.textContent), element("small", "muted", time.title));
    for (const cell of [...row.cells].slice(1).filter((cell) => cell.textContent)) {
      const name = table.tHead.rows[0].cells[cell.cellIndex].textContent;
      tip.append(element("span", "muted", name), element("span", "num", cell.textContent));
    }
    document.body.append(rule, tip);
    const box = chart.getBoundingClientRect();
    const x = box.left + (box.width * row.dataset.x) / 100;
    const fitsRight = x + tip.offsetWidth + 24 < document.documentElement.clientWidth;
    const left = fitsRight ? x + 12 : Math.max(4, x - tip.offsetWidth - 12);
    const top = `${box.top + scrollY}px`;
    Object.assign(rule.style, { left: `${x + scrollX}px`, top, height: `${box.height}px` });
    Object.assign(tip.style, { left: `${left + scrollX}px`, top });
  }

  function followPointer(event) {
    const chart = event.target.closest?.("svg.plot");
    if (!chart) return hideValues();
    const box = chart.getBoundingClientRect();
    showValues(chart, (event.clientX - box.left) / box.width);
  }

  /** Opens the status for the interval under the pointer. A tap only shows its values. */
  function openPast(event) {
    if (event.pointerType === "touch" || !hover.chart?.closest("#latency")) return;
    const half = byId("latency").dataset.step / 2;
    const middle = Date.parse(hover.row.querySelector("time").dateTime) + half * 1000;
    const at = new Date(Math.min(middle, Date.parse(byId("as-of").querySelector("time").dateTime)));
    location.assign(`${byId("past").href}?at=${at.toISOString()}&within=${Math.min(half, DAY_SECONDS / 2)}s`);
  }

  // Forms

  const MIN_SEARCHED_NAMES = 7;

  /** Adds a search field to a list of checkboxes. Selected names stay visible. */
  function addSearch(picker) {
    const labels = [...picker.children];
    if (labels.length < MIN_SEARCHED_NAMES) return;
    const search = Object.assign(element("input", "picker-search"), { type: "search", placeholder: "Search" });
    search.ariaLabel = `Search ${picker.closest("fieldset").querySelector("legend").textContent}`;
    const status = Object.assign(element("span", "sub"), { role: "status" });
    search.addEventListener("input", () => {
      const query = search.value.trim().toLowerCase();
      const matches = (label) => label.textContent.toLowerCase().includes(query);
      for (const label of labels) label.hidden = !matches(label) && !label.control.checked;
      status.textContent = query ? `${labels.filter(matches).length} of ${labels.length} match` : "";
    });
    // Enter would send the form.
    search.addEventListener("keydown", (event) => event.key === "Enter" && event.preventDefault());
    picker.before(search);
    picker.after(status);
  }

  /** The fields of the options that were selected before, so that going back restores their values. */
  const formerFields = new Map();

  /** Replaces the fields after a selection with those that the server has for the chosen option. */
  async function expand(select) {
    const { form, value, name } = select;
    const fieldsAfter = (control) => [...control.closest(".fields").children].slice(1);
    const prefix = name.replace(/\w+$/, "arguments");
    // These tell the server which parameters the fields hold.
    const parameters = (root) => root.querySelectorAll(`[type=hidden][name^="${prefix}"]`);
    const old = [...fieldsAfter(select), ...parameters(form)];
    const former = select.dataset.shown ?? select.querySelector("[selected]")?.value;
    if (old.length > 0) formerFields.set(`${name} ${former}`, old);
    for (const node of old) node.remove();
    select.dataset.shown = value;
    const known = formerFields.get(`${name} ${value}`);
    if (known) return select.closest(".fields").append(...known);
    const body = new URLSearchParams(new FormData(form));
    body.set("action", "arguments");
    body.set(prefix, "");
    try {
      const response = await fetch(form.getAttribute("action"), { method: "POST", body });
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      if (select.value !== value || fieldsAfter(select).length > 0) return;
      select.closest(".fields").append(...fieldsAfter(page.getElementById(select.id)));
      form.append(...parameters(page));
    } catch {
      form.requestSubmit(form.querySelector("button[value=arguments]"));
    }
  }

  // Small conveniences

  async function copyCommand(button) {
    try {
      await navigator.clipboard.writeText(button.previousElementSibling.textContent);
      button.textContent = "Copied";
    } catch {
      // The clipboard is unavailable without TLS. The user can copy the selection instead.
      getSelection().selectAllChildren(button.previousElementSibling);
    }
    setTimeout(() => (button.textContent = "Copy"), 2000);
  }

  const MAX_LOGO_BYTES = 32 * 1024;

  /** Returns an image at twice the size at which a status page shows its logo. */
  async function shrink(file) {
    const image = await createImageBitmap(file);
    const scale = Math.min(1, 320 / image.width, 80 / image.height);
    const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
    const context = canvas.getContext("2d");
    context.imageSmoothingQuality = "high";
    context.drawImage(image, 0, 0, canvas.width, canvas.height);
    return canvas.convertToBlob({ type: "image/webp", quality: 0.9 });
  }

  /** Copies the chosen file into the hidden field before its control. */
  async function readImage({ target: input }) {
    let [file] = input.files;
    input.previousElementSibling.value = "";
    input.setCustomValidity(file ? "Choose a PNG, JPEG or WebP image of at most 32 KiB." : "");
    if (file?.size > MAX_LOGO_BYTES) file = await shrink(file).catch(() => null);
    if (!file || file.size > MAX_LOGO_BYTES) return;
    const bytes = new Uint8Array(await file.arrayBuffer());
    input.previousElementSibling.value = `data:${file.type};base64,${btoa(String.fromCharCode(...bytes))}`;
    input.setCustomValidity("");
  }

  for (const input of document.querySelectorAll("input[type=file]")) {
    input.disabled = false;
    input.addEventListener("change", readImage);
  }
  for (const input of document.querySelectorAll("input.zone")) input.value ||= zones.resolvedOptions().timeZone;
  document.querySelectorAll(".picker").forEach(addSearch);
  document.addEventListener("change", ({ target }) => target.matches(".expanding") && expand(target));
  document.documentElement.classList.add("js");
  localize(document);
  document.addEventListener("formdata", sendAsUtc);
  document.addEventListener("input", handleInput);
  hover.tip.setAttribute("aria-hidden", "true");
  document.addEventListener("pointermove", followPointer);
  document.addEventListener("pointerdown", followPointer);
  document.documentElement.addEventListener("mouseleave", hideValues);
  document.addEventListener("keydown", (event) => event.key === "Escape" && hideValues());
  document.addEventListener("click", (event) => {
    if (event.target.matches("button.copy")) copyCommand(event.target);
    else if (event.target.id === "print") print();
    else if (event.target.closest("svg.plot")) openPast(event);
  });
  document.addEventListener("submit", (event) => {
    event.target.setAttribute("data-sent", "");
    // A probe takes seconds, so its button shows that the request is under way.
    event.submitter?.setAttribute("aria-busy", "true");
  });
  addEventListener("pageshow", () => {
    showSelection();
    for (const button of document.querySelectorAll("[aria-busy]")) button.removeAttribute("aria-busy");
    for (const form of document.querySelectorAll("[data-sent]")) form.removeAttribute("data-sent");
  });
  if (document.body.dataset.refresh) startRefreshing();
})();
