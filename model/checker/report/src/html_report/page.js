// Draws the data of each article: a failure as a space-time diagram with the state of the nodes at
// each moment, and operations, faults and tables as charts.
"use strict";

// Creates an element of HTML, with attributes and children. Text is never parsed as HTML.
function html(name, attributes, ...children) {
  return fill(document.createElement(name), attributes, children);
}

function svg(name, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes || {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== undefined && value !== false) element.setAttribute(name, value);
  }
  element.append(...children.flat().filter((child) => child !== undefined && child !== null));
  return element;
}

function section(title, ...children) {
  return html("section", {}, html("h2", {}, title), ...children);
}

const measure = document.createElement("canvas").getContext("2d");
// Bold text is the widest.
measure.font = "600 12px system-ui, sans-serif";
const textWidth = (text) => measure.measureText(text).width;
const titleOf = (column) => column.service || column.name;

// The distance between the rows of a text that is wrapped.
const ROW = 14;

// Breaks a text into rows of this width in pixels, between words if possible.
function wrap(text, width) {
  const rows = [];
  for (const word of text.split(" ")) {
    const joined = `${rows.at(-1)} ${word}`;
    if (rows.length > 0 && textWidth(joined) <= width) {
      rows[rows.length - 1] = joined;
      continue;
    }
    rows.push("");
    for (const letter of word) {
      if (rows.at(-1) && textWidth(rows.at(-1) + letter) > width) rows.push("");
      rows[rows.length - 1] += letter;
    }
  }
  return rows;
}

// The height that a text needs below its first row.
const extraHeight = (text, width) => (wrap(text, width).length - 1) * ROW;

// A text of a diagram. Further rows continue below the first one.
function label(text, x, y, attributes, width = Infinity) {
  const rows = wrap(text, width).map((row, index) => svg("tspan", { x, dy: index > 0 && ROW }, row));
  return svg("text", { x, y, ...attributes }, rows);
}

// A picture of this size. It is scaled down if its box is narrower.
function canvas(width, height, description) {
  return svg("svg", { width, height, viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": description });
}

/* The diagram of a failure */

const LINE = 30;
const MINOR_LINE = 13;
const TOP = 46;
const TIME_WIDTH = 82;
const FAULT_WIDTH = 7;
const TAG_WIDTH = 114;
const COLUMN_MIN = 72;
const COLUMN_MAX = 180;
// The room for the arrows between the clients and the first node, if the nodes are programs.
const REQUEST_WIDTH = 48;

// The widths of the columns: what their texts need, or less if there is too little room.
function columnWidths(names, lines, room) {
  const widths = names.map((column) => Math.max(textWidth(column.heading) + 12, textWidth(column.service || "") + 12, COLUMN_MIN));
  for (const cell of lines.flatMap((line) => line.cells)) {
    widths[cell.column] = Math.max(widths[cell.column], Math.min(textWidth(cell.text) + 16, COLUMN_MAX));
  }
  while (widths.reduce((sum, width) => sum + width) > room && Math.max(...widths) > COLUMN_MIN) {
    widths[widths.indexOf(Math.max(...widths))] -= 2;
  }
  return widths;
}

const tagOf = (line) => (line.failure ? `✗ ${line.failure}` : line.decisive ? `● ${line.decisive}` : "");

// The width for the text of a cell. It may reach into the next columns if they are empty.
function roomOf(cell, line, place) {
  if (cell.column === 0) return place.xs[0] - place.gutter - 9;
  const x = place.xs[cell.column];
  const next = line.cells.map((other) => place.xs[other.column]).filter((other) => other > x);
  return Math.min(...next, place.right) - x - 12;
}

// The positions of the columns and lines of a diagram that should fit into this width.
function layout(data, available) {
  const names = [{ name: "clients", heading: "" }, ...data.columns];
  const gutter = TIME_WIDTH + stack(data.faults) * FAULT_WIDTH;
  const gap = data.lines.some((line) => line.arrow) ? REQUEST_WIDTH : 16;
  const widths = columnWidths(names, data.lines, available - gutter - gap);
  // The texts of the clients are to the left of their line, those of the nodes to the right.
  const xs = [gutter + widths[0]];
  let x = xs[0] + gap;
  for (const width of widths.slice(1)) {
    xs.push(x);
    x += width;
  }
  const longest = Math.max(0, ...data.lines.map((line) => textWidth(line.across || "")));
  const right = Math.max(x, Math.min(gutter + longest + 40, available - TAG_WIDTH));
  // Without room beside a line, its tag goes below it.
  const hasTagColumn = right + TAG_WIDTH <= available;
  const place = { names, xs, gutter, right, hasTagColumn, width: right + (hasTagColumn ? TAG_WIDTH : 0), ys: [], bands: [] };
  let y = TOP;
  for (const line of data.lines) {
    const extras = line.cells.map((cell) => extraHeight(cell.text, roomOf(cell, line, place)));
    const extra = Math.max(extraHeight(line.across || "", right - gutter - 24), ...extras);
    const first = line.minor ? MINOR_LINE : LINE;
    const height = first + extra + (tagOf(line) && !hasTagColumn ? ROW : 0);
    place.ys.push(y + first / 2);
    place.bands.push({ y, height });
    y += height;
  }
  return { ...place, height: y + 8 };
}

// Places intervals that overlap in different columns. Returns the number of columns.
function stack(intervals) {
  const ends = [];
  for (const interval of intervals) {
    const free = ends.findIndex((end) => end < interval.from);
    interval.column = free < 0 ? ends.length : free;
    ends[interval.column] = interval.until;
  }
  return ends.length;
}

function drawDiagram(data, available, select) {
  const place = layout(data, available);
  const picture = canvas(place.width, place.height, "The run as a space-time diagram. The text report below says the same in words.");
  picture.append(
    svg("defs", {}, svg("marker", { id: "head", markerWidth: 7, markerHeight: 7, refX: 6, refY: 3, orient: "auto" },
      svg("path", { d: "M0,0 L7,3 L0,6 z", class: "head" })))
  );
  data.lines.forEach((line, index) => {
    const kind = line.failure ? " failure" : line.decisive ? " decisive" : "";
    const band = { class: "band" + kind, x: 0, width: place.width, ...place.bands[index] };
    picture.append(svg("rect", { ...band, onclick: () => select(index) }));
  });
  const selected = svg("rect", { class: "selected", x: 1, width: place.width - 2, rx: 4 });
  const texts = svg("g", { class: "texts" });
  drawLifelines(data, place, texts);
  data.faults.forEach((fault) => drawFault(fault, place, texts));
  data.arrows.forEach((arrow) => drawArrow(arrow, place, texts));
  data.lines.forEach((line, index) => drawLine(line, index, place, texts));
  picture.append(texts, selected);
  // The names of the columns stay in view while the lines scroll.
  const box = html("div", { class: "scroll diagram", tabindex: 0 }, picture, drawHeadings(place));
  function mark(index) {
    const { y, height } = place.bands[index];
    fill(selected, { y, height }, []);
    const scale = picture.getBoundingClientRect().height / place.height;
    const lowest = (y + height + 8) * scale - box.clientHeight;
    box.scrollTop = Math.min(Math.max(box.scrollTop, lowest), (y - TOP) * scale);
  }
  return { box, mark };
}

function drawHeadings(place) {
  const picture = fill(canvas(place.width, TOP - 6, "The names of the columns"), { class: "headings" }, []);
  place.names.forEach((column, index) => {
    const x = place.xs[index];
    const anchor = index === 0 ? { "text-anchor": "end" } : {};
    picture.append(label(titleOf(column), index === 0 ? x + 4 : x - 4, 18, { class: "strong", ...anchor }));
    if (column.heading) picture.append(label(column.heading, x - 4, 34, { class: "muted" }));
  });
  return picture;
}

// The least height of a diagram that scrolls.
const FOLDED_MIN = 240;

// Lets a long diagram scroll in a box that ends on the first screen of its article, at the failure.
function foldDiagram(article, box) {
  const above = box.getBoundingClientRect().top - article.getBoundingClientRect().top;
  const room = Math.max(innerHeight - above - 48, FOLDED_MIN);
  if (box.scrollHeight <= room) return;
  const unfold = () => {
    box.style.maxHeight = "";
    button.remove();
  };
  const button = html("button", { class: "link unfold", onclick: unfold }, "show it from its start");
  box.previousElementSibling.append(" ", button);
  box.style.maxHeight = `${room}px`;
  const [failure, all] = [box.querySelector(".band.failure"), box.getBoundingClientRect()];
  box.scrollTop += failure ? failure.getBoundingClientRect().bottom - all.bottom + 8 : box.scrollHeight;
}

function drawLifelines(data, place, picture) {
  place.names.forEach((column, index) => {
    const x = place.xs[index];
    let from = TOP - 6;
    let down = false;
    const states = statesOf(data, column.name);
    data.lines.forEach((line, at) => {
      const isDown = (states[at] || {}).status === "down";
      if (isDown === down) return;
      picture.append(svg("path", { class: down ? "life down" : "life", d: `M${x},${from} V${place.ys[at]}` }));
      [from, down] = [place.ys[at], isDown];
    });
    picture.append(svg("path", { class: down ? "life down" : "life", d: `M${x},${from} V${place.height - 4}` }));
  });
}

function drawFault(fault, place, picture) {
  const x = TIME_WIDTH + fault.column * FAULT_WIDTH;
  const [from, to] = [place.ys[fault.from], place.ys[fault.until]];
  picture.append(svg("rect", { class: "fault", x, y: from - 4, width: 3, height: Math.max(to - from, 8), rx: 1.5 }));
}

function drawArrow(arrow, place, picture) {
  const [fromLine, fromColumn] = arrow.from;
  const [toLine, toColumn] = arrow.to;
  const [x1, y1] = [place.xs[fromColumn], place.ys[fromLine]];
  const title = svg("title", {}, [arrow.text, arrow.lost].filter(Boolean).join(": "));
  if (arrow.lost) {
    const x2 = x1 + (place.xs[toColumn] > x1 ? 22 : -22);
    const y2 = y1 + 11;
    picture.append(svg("path", { class: "message lost", d: `M${x1},${y1} L${x2},${y2}` }, title));
    picture.append(label("✗", x2 - 4, y2 + 5, { class: "bad" }));
    return;
  }
  const [x2, y2] = [place.xs[toColumn], place.ys[toLine]];
  const back = x2 > x1 ? -4 : 4;
  picture.append(svg("path", { class: "message", d: `M${x1},${y1} L${x2 + back},${y2}`, "marker-end": "url(#head)" }, title));
}

// Draws a level arrow between two columns.
function drawLevelArrow([from, to], y, place, picture) {
  const [x1, x2] = [place.xs[from], place.xs[to]];
  picture.append(svg("circle", { class: "event minor", cx: x1, cy: y, r: 2 }));
  picture.append(svg("path", { class: "message", d: `M${x1},${y} H${x2 + Math.sign(x1 - x2) * 4}`, "marker-end": "url(#head)" }));
}

function drawLine(line, index, place, picture) {
  const y = place.ys[index];
  const kind = line.failure ? " failure-text" : line.decisive ? " decisive-text" : "";
  if (!line.minor) picture.append(label(line.time, TIME_WIDTH - 6, y + 4, { class: "muted" + kind, "text-anchor": "end" }));
  if (line.step) picture.append(label(String(line.step), 4, y + 4, { class: "turn strong" + kind }));
  if (line.across) {
    const [from, to] = [place.gutter, place.right - 8];
    const room = place.right - place.gutter - 24;
    const width = Math.max(...wrap(line.across, room).map(textWidth));
    const start = Math.max(from + 8, (from + to - width) / 2);
    picture.append(svg("path", { class: "rule", d: `M${from},${y} H${start - 6} M${start + width + 6},${y} H${to}` }));
    picture.append(label(line.across, start, y + 4, { class: (line.failure ? "bad strong" : "turn") + kind }, room));
  }
  if (line.arrow) drawLevelArrow(line.arrow, y, place, picture);
  for (const cell of line.cells) {
    const x = place.xs[cell.column];
    if (cell.event) picture.append(svg("circle", { class: line.minor ? "event minor" : "event", cx: x, cy: y, r: line.minor ? 2 : 3.5 }));
    const strong = cell.text.startsWith("✗") ? "bad strong" : "";
    const side = cell.column === 0 ? { x: x - 9, anchor: "end" } : { x: x + 8 };
    picture.append(label(cell.text, side.x, y + 4, { class: strong + kind, "text-anchor": side.anchor }, roomOf(cell, line, place)));
  }
  const band = place.bands[index];
  const tag = { class: (line.failure ? "bad strong" : "turn strong") + kind, "text-anchor": "end" };
  picture.append(label(tagOf(line), place.width - 8, place.hasTagColumn ? y + 4 : band.y + band.height - 8, tag));
}

/* The state of the nodes */

// The states of a node at each line. The data has only the changes.
function statesOf(data, name) {
  let state;
  return data.moments.map((moment) => {
    const change = moment.nodes.find((node) => node.node === name);
    if (change) state = change.state;
    return state;
  });
}

// The fields of a value as Rust prints it with `{:?}`: `Status { term: 1, leads: false }`.
function fields(text) {
  const inner = /^\w*\s*\{(.*)\}$/s.exec(text || "");
  if (!inner) return [];
  const parts = [];
  let [depth, start, quoted] = [0, 0, false];
  const body = inner[1];
  for (let at = 0; at < body.length; at += 1) {
    const c = body[at];
    if (quoted) {
      if (c === "\\") at += 1;
      else if (c === '"') quoted = false;
    } else if (c === '"') quoted = true;
    else if ("({[<".includes(c)) depth += 1;
    else if (")}]>".includes(c)) depth -= 1;
    else if (c === "," && depth === 0) {
      parts.push(body.slice(start, at));
      start = at + 1;
    }
  }
  parts.push(body.slice(start));
  const split = parts.map((part) => /^\s*([\w#/-]+):\s*(.*?)\s*$/s.exec(part));
  return split.every(Boolean) ? split.map((part) => [part[1], part[2]]) : [];
}

const ENTRIES_MAX = 12;
const CELLS_NOTE = "A filled cell is an entry that the node knows to be committed; a dashed one is only in its log. " +
  "Below each entry is what the reference model knows about it. ✗ and ≠ mark what contradicts that. ";

// Draws the table of all nodes at one moment: a row for each attribute and each log entry.
function stateTable(data, states, known, index) {
  const names = data.columns.map((column) => column.name);
  const now = names.map((name) => states[name][index] || { status: "down" });
  const before = names.map((name) => (index > 0 && states[name][index - 1]) || {});
  const table = html("table", {});
  table.append(html("thead", {}, html("tr", {}, html("th", {}), data.columns.map((column) => html("th", {}, titleOf(column))))));
  const row = (title, values, options = {}) => {
    const cells = values.map((value, at) => {
      const changed = index > 0 && options.old && options.old[at] !== value;
      const off = now[at].status === "down";
      const long = String(value ?? "").length > 14;
      return html("td", { class: [changed && "changed", off && "off", long && "long"].filter(Boolean).join(" ") }, String(value ?? ""));
    });
    return html("tr", { class: options.group && "group" }, html("th", {}, title), cells);
  };
  const attribute = (title, get, group) => {
    const [values, old] = [now.map(get), before.map(get)];
    return values.some((value) => value !== undefined) ? row(title, values, { old, group }) : null;
  };
  const body = html("tbody", {});
  const add = (...rows) => body.append(...rows.filter(Boolean));
  add(
    attribute("role", (state) => state.status || state.role || "up"),
    attribute("term", (state) => state.term),
    attribute("vote", (state) => state.vote)
  );
  addLog(data, body, now, known[index]);
  add(attribute("committed to", (state) => state.commit, true), attribute("applied to", (state) => state.applied));
  const files = new Set(now.flatMap((state) => (state.files || []).map((file) => file.name)));
  for (const name of files) {
    add(attribute(`file ${name}`, (state) => {
      const file = (state.files || []).find((other) => other.name === name);
      return file && (file.unsynced ? `${file.unsynced} B unsynced` : "synced");
    }));
  }
  const gauges = new Set(now.flatMap((state) => Object.keys(state.gauges || {})));
  for (const name of gauges) add(attribute(name, (state) => (state.gauges || {})[name]));
  const views = (states) => states.map((state) => new Map(fields(state.view)));
  const [shown, old] = [views(now), views(before)];
  const keys = new Set(shown.flatMap((view) => [...view.keys()]));
  [...keys].forEach((key, at) => {
    const get = (view) => view.get(key);
    add(row(key, shown.map(get), { old: old.map(get), group: at === 0 }));
  });
  table.append(body);
  return [table, viewList(names, now, before, index)];
}

// Views that are no structs are listed as they are.
function viewList(names, now, before, index) {
  const items = now.flatMap((state, at) => {
    if (!state.view || state.view === "()" || fields(state.view).length > 0) return [];
    const changed = index > 0 && before[at].view !== state.view;
    return [html("dt", {}, names[at]), html("dd", { class: changed && "changed" }, state.view)];
  });
  return items.length > 0 ? html("dl", { class: "views" }, items) : null;
}

// Adds a row for each log entry: which node has it, and whether it knows that it is committed.
function addLog(data, body, now, { committed, acknowledged }) {
  const visible = new Set([...committed, ...now.flatMap((state) => [...(state.log || []), ...(state.lacks || [])])]);
  const all = [...visible].sort((a, b) => data.entries[a].index - data.entries[b].index || data.entries[a].term - data.entries[b].term);
  const named = all.filter((id) => acknowledged.includes(id));
  const last = all.slice(-ENTRIES_MAX);
  const shown = all.filter((id) => last.includes(id) || named.includes(id)).slice(-2 * ENTRIES_MAX);
  shown.forEach((id, at) => {
    const entry = data.entries[id];
    const text = entry.text || "(protocol)";
    const cells = now.map((state) => html("td", {}, logCell(entry, id, state)));
    const known = [committed.includes(id) && "committed", acknowledged.includes(id) && "acknowledged"].filter(Boolean);
    const note = known.length > 0 ? html("small", {}, known.join(", ")) : null;
    const title = [`${entry.index} `, html("span", { class: "mono" }, text), note];
    body.append(html("tr", { class: at === 0 && "group" }, html("th", { class: "entry" }, title), cells));
  });
}

function logCell(entry, id, state) {
  if ((state.log || []).includes(id)) {
    const differs = (state.differs || []).includes(id);
    const open = entry.index > (state.commit ?? 0);
    const kind = differs ? " wrong" : open ? " open" : "";
    return html("span", { class: `cell term-${entry.term % 6}${kind}` }, `t${entry.term}${differs ? " ≠" : ""}`);
  }
  if ((state.lacks || []).includes(id)) return html("span", { class: "cell wrong" }, "✗ lacks");
  return entry.index <= (state.earlier || 0) ? "…" : "";
}

/* A run that can be walked through */

const isWide = matchMedia("(min-width: 68rem)").matches;

// The room beside the diagram on a wide screen, as in the style sheet.
const sideWidth = (data) => (data.programs ? 592 : 512);

function drawRun(data, width) {
  const states = Object.fromEntries(data.columns.map((column) => [column.name, statesOf(data, column.name)]));
  // The committed and acknowledged entries at each line. The data has only the changes.
  let last = { committed: [], acknowledged: [] };
  const known = data.moments.map(({ committed, acknowledged }) => {
    last = { committed: committed || last.committed, acknowledged: acknowledged || last.acknowledged };
    return last;
  });
  const table = html("div", { class: "scroll" });
  const events = html("ul", { class: "events" });
  const moment = html("p", { class: "moment", "aria-live": "polite" });
  const end = data.lines.length - 1;
  const slider = html("input", { type: "range", min: 0, max: end, step: 1, "aria-label": "Moment of the run", oninput: () => select(Number(slider.value)) });
  const { box, mark } = drawDiagram(data, isWide ? width - sideWidth(data) : width, (index) => select(index));
  function select(index) {
    const at = Math.min(Math.max(index, 0), end);
    const line = data.lines[at];
    const words = line.across || line.cells.filter((cell) => cell.text).map((cell) => `${cell.column ? titleOf(data.columns[cell.column - 1]) + " " : ""}${cell.text}`).join(" · ");
    slider.value = at;
    slider.setAttribute("aria-valuetext", `${line.time} ${words}`);
    moment.replaceChildren(html("strong", {}, line.time), ` ${words}`);
    table.replaceChildren(...stateTable(data, states, known, at).filter(Boolean));
    fitTable();
    events.replaceChildren(...eventItems(data.events[at]));
    mark(at);
  }
  // Scales the table down if it is wider than its box.
  function fitTable() {
    const { style } = table.firstChild;
    style.zoom = 1;
    if (table.scrollWidth > table.clientWidth) style.zoom = (0.97 * table.clientWidth) / table.scrollWidth;
  }
  addEventListener("resize", fitTable);
  const move = (by) => select(Number(slider.value) + by);
  const controls = html("div", { class: "controls" },
    html("button", { "aria-label": "Previous moment", onclick: () => move(-1) }, "‹"), slider,
    html("button", { "aria-label": "Next moment", onclick: () => move(1) }, "›"));
  const decisive = data.lines.findIndex((line) => line.decisive);
  select(decisive < 0 ? end : decisive);
  const run = html("div", { class: "run" },
    html("div", { class: "story" }, section("What happened", box)),
    html("section", { class: "state" }, html("h2", {}, "The nodes at this moment"), controls, moment, table,
      html("p", { class: "note" }, `${data.entries.length > 0 ? CELLS_NOTE : ""}Bold values have just changed.`),
      html("details", { open: isWide && !data.programs && "" }, html("summary", {}, "Events since the moment before"), events)));
  return { run, select, move, fitTable };
}

function eventItems(events) {
  const omitted = events.omitted ? [html("li", {}, `… ${events.omitted} earlier events`)] : [];
  return omitted.concat(events.list.map((event) => {
    const kind = [event.effect && "effect", event.log && "log"].filter(Boolean).join(" ");
    return html("li", { class: kind }, event.effect ? "" : html("b", {}, event.node || ""), event.text);
  }));
}

function drawSteps(data, select) {
  const items = data.steps.steps.map((step) => {
    const text = html("code", {}, step.text);
    if (step.line === undefined) return html("li", {}, text);
    return html("li", {}, text, " ", html("button", { class: "link", onclick: () => select(step.line) }, `at ${data.lines[step.line].time}`));
  });
  return section("Steps", html("p", {}, html("code", {}, data.steps.header)), html("ol", { class: "steps" }, items));
}

/* The evidence beside the diagram, and the record below it */

function drawTested(tested) {
  const items = tested.flatMap(([name, text]) => [html("dt", {}, name), html("dd", {}, text)]);
  return section("What was tested", html("dl", { class: "tested" }, items));
}

function drawExchanges({ exchanges, omitted_exchanges: omitted }) {
  const rows = exchanges.map(({ client, node, sent, received, error }) => [
    html("dt", {}, node ? `${client} → ${node}` : client),
    html("dd", {}, sent, received === undefined ? null : html("span", { class: "received" }, ` ⇒ ${received}`),
      error === undefined ? null : html("span", { class: "error" }, ` ✗ ${error}`)),
  ]);
  const note = omitted ? html("p", { class: "note" }, `${omitted} earlier requests are left out.`) : null;
  return section("What the clients sent and got", note, html("dl", { class: "rows" }, rows.flat()));
}

const timedRows = (rows) => html("dl", { class: "rows" }, rows.flatMap(([time, text]) => [html("dt", {}, time), html("dd", {}, text)]));

function drawComparison({ text, examples }) {
  return section("Compared with a run that passes", html("p", { class: "summary" }, text), timedRows(examples));
}

// The sections that say most about the cause of a failure of programs.
function drawEvidence({ programs, comparison }) {
  return [
    programs.exchanges.length > 0 ? drawExchanges(programs) : null,
    comparison ? drawComparison(comparison) : null,
    programs.tested.length > 0 ? drawTested(programs.tested) : null,
    programs.notable.length > 0 ? section("From the traffic and the output", timedRows(programs.notable)) : null,
  ];
}

const KINDS = [["log", "log lines"], ["message", "messages"], ["file", "file operations"], ["other", "steps and other events"]];

// Lists the events that the reader has chosen. The list is filled when it is first opened.
function drawRecord({ record, columns, comparison, programs }) {
  const choice = (name, options) => html("select", { "aria-label": name, oninput: update }, options.map(([value, text]) => html("option", { value }, text)));
  const names = [...new Set([...columns.map(titleOf), ...record.events.map((event) => event[1])])].filter(Boolean);
  const node = choice("Node", [["", "all nodes"], ...names.map((name) => [name, name])]);
  const kind = choice("Kind of event", [["", "all events"], ...KINDS, ...(comparison ? [["marked", "● only in the failing run"]] : [])]);
  const search = html("input", { type: "search", placeholder: "Search", "aria-label": "Search", oninput: update });
  const count = html("span", { class: "note", "aria-live": "polite" });
  const list = html("dl", { class: "rows" });
  function update() {
    const words = search.value.toLowerCase();
    const events = record.events.filter(([, name, own, text, isMarked]) =>
      (!node.value || name === node.value) && (!kind.value || own === kind.value || (kind.value === "marked" && isMarked)) && text.toLowerCase().includes(words));
    count.textContent = `${events.length} of ${record.events.length}`;
    list.replaceChildren(...events.flatMap(([time, name, , text, isMarked]) =>
      [html("dt", {}, time), html("dd", { class: isMarked ? "marked" : false }, `${isMarked ? "● " : ""}${name} ${text}`)]));
  }
  const notes = [comparison && "● marks what only the failing run has.", programs?.caveats,
    record.omitted && `${record.omitted} earlier or repeated events are left out; the whole logs are in the run folder.`];
  return section("Logs, messages and files", html("details", { class: "record", ontoggle: update },
    html("summary", {}, `${record.events.length} events until the failure`),
    html("div", { class: "filters" }, node, kind, search, count), html("p", { class: "note" }, notes.filter(Boolean).join(" ")), list));
}

/* The requests between the services of an application */

// The parts of a text, with each occurrence of the id as a whole word highlighted.
function highlight(text, id) {
  if (!id) return [text];
  const word = new RegExp(`(?<![A-Za-z0-9$])(${id.replace(/[.$]/g, "\\$&")})(?![A-Za-z0-9])`);
  return text.split(word).map((part, index) => (index % 2 ? html("mark", {}, part) : part));
}

function drawSequenceRow({ time, kind, lanes, text, marks, lost }, { names, id }) {
  const cell = html("td", { class: "lanes", colspan: names.length });
  if (lanes) {
    const [from, to] = lanes;
    const shape = from === to ? "dot" : `shaft ${from < to ? "right" : "left"}`;
    const description = from === to ? names[from] : `${names[from]} to ${names[to]}`;
    const style = `--first: ${Math.min(from, to)}; --span: ${Math.abs(to - from)}`;
    cell.append(html("span", { class: shape, style, role: "img", "aria-label": description }));
  }
  const classes = [kind, lost && "lost", marks.includes("repeated") && "repeated"].filter(Boolean);
  const isQuoted = !["injected", "failure"].includes(kind);
  return html("tr", { class: classes.join(" ") }, html("th", {}, time), cell,
    html("td", {}, marks.map((mark) => html("b", {}, mark)), highlight(text, isQuoted && id)));
}

function drawSequence(sequence) {
  const { names, rows, id, findings, caption } = sequence;
  const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? html("code", {}, highlight(part, id)) : part));
  const lane = Math.round(Math.max(Math.min(Math.max(...names.map(textWidth)) + 24, 380 / names.length), 48));
  const table = html("table", { style: `--lane: ${lane}px; --lanes: ${names.length}` },
    html("thead", {}, html("tr", {}, html("td", {}), names.map((name) => html("th", {}, name)), html("td", {}))),
    html("tbody", {}, rows.map((row) => drawSequenceRow(row, sequence))));
  return html("section", { class: "sequence", "aria-label": "Requests between the services" },
    findings.map((text) => html("p", { class: "finding" }, withCode(text))),
    html("div", { class: "scroll" }, table), html("p", { class: "note" }, withCode(caption)));
}

/* Operations that contradict each other */

function drawOperations(operations, available) {
  const title = (row) => `${row.operation} → ${row.answer}${row.wrong ? " ✗" : ""}`;
  const left = Math.min(300, available / 2, Math.max(...operations.rows.map((row) => textWidth(title(row))), 90) + 16);
  const width = Math.min(available, Math.max(left + 260, Math.min(900, left + operations.moments * 60)));
  const extras = operations.rows.map((row) => [title(row), row.label].map((text) => extraHeight(text, left)));
  const height = extras.flat().reduce((sum, extra) => sum + extra, operations.rows.length * 40 + 8);
  const x = (moment) => left + 8 + (moment * (width - left - 24)) / Math.max(operations.moments - 1, 1);
  const picture = canvas(width, height, "The operations, from call to answer");
  if (operations.forbidden !== undefined) {
    const from = x(operations.forbidden);
    picture.append(svg("rect", { class: "forbidden", x: from, y: 0, width: width - from, height }));
  }
  let y = 4;
  operations.rows.forEach((row, index) => {
    const kind = row.wrong ? " wrong" : row.to === undefined ? " open" : "";
    const end = row.to === undefined ? width - 4 : x(row.to);
    picture.append(
      label(title(row), 0, y + 14, { class: row.wrong ? "bad strong" : "strong" }, left),
      label(row.label, 0, y + 30 + extras[index][0], { class: "muted" }, left),
      svg("rect", { class: "operation" + kind, x: x(row.from), y: y + 6, width: Math.max(end - x(row.from), 4), height: 20, rx: 4 })
    );
    y += 40 + extras[index][0] + extras[index][1];
  });
  const note = operations.forbidden === undefined ? "" : " In the shaded time, the answer marked with ✗ is no longer possible.";
  return section("What the clients saw", html("div", { class: "scroll chart" }, picture),
    html("p", { class: "note" }, `Each bar reaches from a call to its answer. Only their order matters, not their length.${note}`));
}

/* The expectations of a scenario */

function drawExpectations(expectations) {
  const items = expectations.map(({ time, met, expected, observed }) => {
    const [mark, verdict] = met === undefined ? ["?", "unknown"] : met ? ["✓", "passed"] : ["✗", "failed"];
    return [
      html("dt", {}, html("span", { class: `verdict ${verdict}`, title: verdict }, mark), time),
      html("dd", {}, met === false ? html("strong", {}, expected) : expected, html("div", { class: "note" }, observed)),
    ];
  });
  return section("Expectations", html("dl", { class: "expectations" }, items.flat()));
}

/* A whole run */

const seconds = (us) => `${(us / 1e6).toFixed(us < 1e7 ? 2 : 0)} s`;
const latency = (us) => (us < 1000 ? `${us} µs` : us < 1e6 ? `${(us / 1000).toFixed(us < 1e4 ? 1 : 0)} ms` : seconds(us));

// Draws the latency of each operation, the faults, and the operations of each client, one below the
// other over the same time.
function drawChart(chart, width) {
  const clients = [...new Set(chart.operations.map((operation) => operation.client))].sort();
  const left = Math.max(62, ...clients.map((client) => textWidth(client) + 10));
  const x = (time) => left + (time * (width - left - 8)) / Math.max(chart.ended, 1);
  const faults = chart.faults || [];
  const plot = chart.is_order ? 0 : 200;
  const faultText = (fault) => fault.text || fault.kind;
  const faultYs = [plot + 12];
  for (const fault of faults) faultYs.push(faultYs.at(-1) + 20 + extraHeight(faultText(fault), width - left));
  const bars = faultYs.at(-1) + (faults.length > 0 ? 12 : 0);
  // A client can send a request while an earlier one has no answer yet.
  const starts = [bars];
  for (const client of clients) {
    const rows = stack(chart.operations.filter((operation) => operation.client === client));
    starts.push(starts[starts.length - 1] + rows * 15 + 6);
  }
  const height = starts[clients.length] + 20;
  const picture = canvas(width, height, "Operations and faults of a run");
  for (const fault of faults) {
    const end = Math.max(x(fault.until) - x(fault.from), 2);
    picture.append(svg("rect", { class: "shade", x: x(fault.from), y: 4, width: end, height: plot }));
  }
  if (plot > 0) drawLatencies(chart, { left, width, height: plot - 12, x }, picture);
  faults.forEach((fault, index) => {
    const [y, from] = [faultYs[index], x(fault.from)];
    const text = faultText(fault);
    const start = Math.max(Math.min(from, width - textWidth(text) - 4), left);
    picture.append(
      svg("rect", { class: "fault", x: from, y, width: Math.max(x(fault.until) - from, 3), height: 4 }),
      label(text, start, y + 15, { class: "turn" }, width - left)
    );
  });
  clients.forEach((client, index) => picture.append(label(client, 0, starts[index] + 11, { class: "muted" })));
  for (const operation of chart.operations) {
    const [y, from] = [starts[clients.indexOf(operation.client)] + operation.column * 15, x(operation.from)];
    const kind = operation.outcome === "ok" ? "operation" : "operation open";
    const bar = { class: kind, x: from, y, width: Math.max(x(operation.until) - from, 2), height: 13, rx: 2 };
    picture.append(svg("rect", bar, operationTitle(operation)));
  }
  if (!chart.is_order) {
    picture.append(
      label("0 s", left, height - 4, { class: "muted" }),
      label(seconds(chart.ended), width - 4, height - 4, { class: "muted", "text-anchor": "end" })
    );
  }
  return picture;
}

const operationTitle = (operation) => svg("title", {}, `${operation.client} ${operation.operation}: ${operation.answer}`);

// Draws a dot for each operation, on a logarithmic scale.
function drawLatencies(chart, { left, width, height, x }, picture) {
  const spans = chart.operations.map((operation) => Math.max(operation.until - operation.from, 100));
  const low = Math.floor(Math.log10(Math.min(...spans, 1e6)));
  const high = Math.max(Math.log10(Math.max(...spans, 1000)) + 0.1, low + 1);
  const y = (span) => 10 + height - ((Math.log10(span) - low) * height) / (high - low);
  for (let power = low; power <= high; power += 1) {
    const at = y(10 ** power);
    picture.append(svg("path", { class: "rule", d: `M${left},${at} H${width}` }), label(latency(10 ** power), 0, at + 4, { class: "muted" }));
  }
  chart.operations.forEach((operation, index) => {
    const kind = operation.outcome === "ok" ? "dot" : "dot open";
    const dot = { class: kind, cx: x(operation.from), cy: y(spans[index]), r: 3.5 };
    picture.append(svg("circle", dot, operationTitle(operation)));
  });
}

function drawRunChart(chart, isScenario) {
  const box = html("div", { class: "scroll chart" });
  const draw = () => box.replaceChildren(drawChart(chart, Math.max(Math.min(box.clientWidth, 1100), 300)));
  draw();
  // Drawing changes the height of the box, which an observer must not do itself.
  new ResizeObserver(() => requestAnimationFrame(draw)).observe(box);
  const [title, note] = chart.is_order
    ? ["Operations", "Each bar reaches from a call to its answer, in the order of the file. A dashed bar was refused or has no answer."]
    : [isScenario ? "The whole scenario" : "One run", "From above: the latency of each operation, the faults, and the operations of each client, over time. " +
      "An open mark is an operation that was refused or got no answer."];
  const sample = chart.group ? ` Of every ${chart.group} operations, only the slowest is drawn.` : "";
  return section(title, box, html("p", { class: "note" }, note + sample));
}

function drawBars(title, bars) {
  const most = Math.max(...bars.map((bar) => bar.value), 1);
  const rows = bars.flatMap((bar) => [
    html("span", {}, bar.label),
    html("span", { class: "bar" }, html("i", { style: `width:${(bar.value * 80) / most}%` }), bar.value ? bar.value.toLocaleString("en") : "never"),
  ]);
  return section(title, html("div", { class: "bars" }, rows));
}

/* The cost of each fault */

const percent = (share) => `${(share * 100).toFixed(share > 0.9995 || share < 0.0005 ? 0 : 1)}%`;

// A table whose rows become lists on a narrow screen, where each cell shows its heading.
function figureTable(heads, rows) {
  for (const row of rows) [...row.children].forEach((cell, index) => cell.setAttribute("data-head", heads[index]));
  return html("table", { class: "matrix" }, html("thead", {}, html("tr", {}, heads.map((head) => html("th", {}, head)))), html("tbody", {}, rows));
}

// Draws a table of the faults, those that cost most first.
function drawMatrix(target) {
  const broken = (row) => row.promises.filter((promise) => promise.verdict === "fail");
  const rows = [...target.rows].sort((a, b) => broken(b).length - broken(a).length || a.figures.ok - b.figures.ok);
  const time = (us) => (us === null || us === undefined ? "–" : latency(us));
  const cells = rows.map((row) => {
    const names = broken(row).map((promise) => promise.promise);
    const promises = names.length > 0 ? html("strong", { class: "broken" }, `✗ ${names.join(", ")}`) : `✓ all ${row.promises.length}`;
    return html("tr", {},
      html("th", { title: row.sentence }, row.name),
      html("td", {}, html("span", { class: "bar" }, html("i", { style: `width:${row.figures.ok * 6}rem` }), percent(row.figures.ok))),
      html("td", {}, time(row.figures.latency_p99_us)), html("td", {}, time(row.figures.rto_us)),
      html("td", {}, promises), html("td", {}, html("code", {}, row.command)));
  });
  const heads = ["fault", "operations that succeeded", "latency, p99", "longest outage", "properties", "repeat it with"];
  const table = figureTable(heads, cells);
  return section(target.target, html("p", {}, target.sentence), html("div", { class: "scroll" }, table));
}

// Draws the table of a curve: how the figures change with the strength of a fault.
function drawSweep(target, sweep) {
  const broken = (point) => point.promises.filter((promise) => promise.verdict === "fail").map((promise) => promise.promise);
  const most = Math.max(...sweep.points.map((point) => point.figures.ok_per_second), 1);
  const time = (us) => (us === null || us === undefined ? "–" : latency(us));
  const cells = sweep.points.map((point) => html("tr", {},
    html("th", {}, point.value),
    html("td", {}, html("span", { class: "bar" }, html("i", { style: `width:${(point.figures.ok_per_second * 6) / most}rem` }), point.figures.ok_per_second.toFixed(1))),
    html("td", {}, percent(1 - point.figures.ok)), html("td", {}, time(point.figures.latency_p50_us)), html("td", {}, time(point.figures.latency_p99_us)),
    html("td", {}, broken(point).length > 0 ? html("strong", { class: "broken" }, `✗ ${broken(point).join(", ")}`) : "✓ all kept")));
  const heads = [sweep.name, "successful operations a second", "errors", "latency, median", "p99", "properties"];
  const table = figureTable(heads, cells);
  return section(`${target.target}: ${sweep.name}`, html("div", { class: "scroll" }, table));
}

// A target has either rows or curves.
const drawTarget = (target) => (target.sweeps.length > 0 ? target.sweeps.map((sweep) => drawSweep(target, sweep)) : [drawMatrix(target)]);

/* A cycle of transactions */

// Each entry is a transaction with the dependency that leads to the next. The last leads to the first.
function drawCycle(cycle, available) {
  const left = 36;
  const width = Math.min(760, available - left - 2, Math.max(240, ...cycle.map((entry) => textWidth(entry.text) + 24)));
  const box = 46 + Math.max(...cycle.map((entry) => extraHeight(entry.text, width - 20)));
  const step = box + 50 + Math.max(...cycle.map((entry) => extraHeight(entry.edge, width - 40)));
  const picture = canvas(left + width + 2, cycle.length * step + 2, "A cycle of transactions");
  cycle.forEach((entry, index) => {
    const [x, y] = [left + 28, 1 + index * step];
    const isLast = index === cycle.length - 1;
    const line = isLast ? `V${y + step - 8} H8 V${box / 2} H${left - 6}` : `V${y + step - 6}`;
    const head = isLast ? `M${left},${box / 2} l-9,-4 v8 z` : `M${x},${y + step} l-4,-9 h8 z`;
    picture.append(
      svg("rect", { class: "life", x: left, y, width, height: box, rx: 5 }),
      label(entry.label, left + 12, y + 19, { class: "strong" }),
      label(entry.text, left + 12, y + 36, {}, width - 20),
      svg("g", {}, svg("title", {}, entry.sentence),
        svg("path", { class: "message", d: `M${x},${y + box} ${line}` }),
        svg("path", { class: "head", d: head }),
        label(entry.edge, x + 10, y + box + 27, { class: "bad strong" }, width - 40)));
  });
  return section("Each transaction must come before the next", html("div", { class: "chart scroll" }, picture));
}

/* The page */

const runs = [];

// An article with this number of sections lists them at its beginning.
const INDEX_MIN = 4;

function addIndex(article) {
  const header = article.querySelector("header");
  const links = [...article.querySelectorAll("h2")].map((heading, index) => {
    heading.id = `${header.id}-${index + 1}`;
    return html("a", { href: `#${heading.id}` }, heading.firstChild.textContent);
  });
  if (links.length >= INDEX_MIN) header.after(html("nav", { class: "sections", "aria-label": "Sections" }, links));
}

function drawArticle(article) {
  const data = JSON.parse(article.querySelector("script.data").textContent);
  const drawing = article.querySelector(".drawing");
  // The page may still get a scroll bar.
  const width = Math.max(drawing.clientWidth - 16, 280);
  if (data.expectations) drawing.append(drawExpectations(data.expectations));
  if (data.chart) drawing.append(drawRunChart(data.chart, Boolean(data.expectations)));
  if (data.lines && data.lines.length > 0) {
    const run = drawRun(data, width);
    runs.push({ article, ...run });
    const select = (index) => {
      run.select(index);
      run.run.scrollIntoView({ block: "start" });
    };
    drawing.append(run.run);
    const story = run.run.querySelector(".story");
    story.append(drawSteps(data, select));
    if (data.programs) {
      // The evidence begins beside the headline, so that the first screen has it.
      article.classList.add("programs");
      const header = article.querySelector("header");
      if (data.sequence) drawing.prepend(html("div", { class: "opening" }, header, drawSequence(data.sequence)));
      else story.prepend(header);
      // The message of a test is at the end of its output.
      header.querySelectorAll("pre").forEach((quote) => (quote.scrollTop = data.sequence ? quote.scrollHeight : 0));
      run.run.append(html("div", { class: "evidence" }, drawEvidence(data), run.run.querySelector(".state")));
    } else if (data.comparison) {
      story.append(drawComparison(data.comparison));
    }
    if (data.record) drawing.append(drawRecord(data));
    run.fitTable();
  }
  if (data.operations && data.operations.rows.length > 1) {
    const story = drawing.querySelector(".story");
    (story || drawing).append(drawOperations(data.operations, story && isWide ? width - sideWidth(data) : width));
  }
  if (data.cycle && data.cycle.length > 0) drawing.append(drawCycle(data.cycle, width));
  if (data.matrix) drawing.append(...data.matrix.targets.flatMap(drawTarget));
  if (data.fault_counts && data.fault_counts.length > 0) drawing.append(drawBars("Faults that took effect in all cases", data.fault_counts));
  // Without a drawing, the text says most.
  article.querySelector("details.report").open = drawing.children.length === 0;
  if (!data.programs) addIndex(article);
  if (!data.sequence) article.querySelectorAll(".diagram").forEach((box) => foldDiagram(article, box));
}

document.querySelectorAll("article").forEach(drawArticle);

// The arrow keys move through the run that is on the screen.
document.addEventListener("keydown", (event) => {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step || event.ctrlKey || event.metaKey || event.altKey || document.activeElement.matches("input, select")) return;
  const run = runs.find(({ article }) => article.getBoundingClientRect().bottom > 0);
  if (run) {
    run.move(step);
    event.preventDefault();
  }
});
