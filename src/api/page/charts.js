// SPDX-License-Identifier: Apache-2.0
// Line and bar charts and the map of steps, as SVG that stretches to its box.
import {h} from './dom.js';
import {count, duration, rough} from './format.js';

const drawing = (attributes, paths) => h('svg', {preserveAspectRatio: 'none', role: 'img', ...attributes}, paths);
const legend = entries => h('div.legend', entries.map(({name, tone}) => h('span', h(`i.${tone}`), name)));
const sum = numbers => numbers.reduce((a, b) => a + b, 0);

function roundUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * [1, 2, 4, 6, 8, 10].find(step => step * magnitude >= value);
}

/** Each line is {name, tone, values}; a null value leaves a gap. */
export function lineChart(lines, seconds, hasEnded) {
  const highest = Math.max(...lines.flatMap(line => line.values));
  const top = roundUp(highest * 1.05 || 1);
  const trace = values => values.map((value, i) => {
    if (value === null) return '';
    const y = (100 - 100 * value / top).toFixed(1);
    return `${values[i - 1] == null ? `M${i} ${y}` : ''}L${i + 0.5} ${y}${values[i + 1] == null ? 'h.5' : ''}`;
  }).join('');
  const width = lines[0].values.length;
  return h('div.chart',
    h('div.scale', [top, top / 2, 0].map(value => h('span', rough(value)))),
    drawing({viewBox: `0 0 ${width} 100`, 'aria-label': `${lines[0].name}: up to ${rough(highest)}`}, [
      h('path.grid', {d: [0, 50, 100].map(y => `M0 ${y}H${width}`).join('')}),
      lines.map(({tone, values}) => h(`path.${tone}`, {d: trace(values)})),
    ]),
    h('div.axis', h('span', `−${duration(seconds)}`), legend(lines), h('span', hasEnded ? 'end' : 'now')));
}

const dayName = day => new Date(day).toLocaleDateString('en-GB', {day: 'numeric', month: 'short', timeZone: 'UTC'});

/** A bar for each of `days`, as high as its member `key`. */
export function dayChart(days, key, tone) {
  const values = days.map(day => day[key]);
  const top = roundUp(Math.max(2, ...values));
  // A night with few items must differ from one with none.
  const bar = (day, i) => day[key] > 0 && h(`path.filled.${tone}`, {d: `M${i + 0.12} 100h.76V${Math.min(98, 100 - 100 * day[key] / top)}h-.76z`},
    h('title', `${dayName(day.day)}: ${count(day[key])}`));
  return h('div.chart',
    h('div.scale', [top, top / 2, 0].map(value => h('span', rough(value)))),
    drawing({viewBox: `0 0 ${days.length} 100`, 'aria-label': `${key}: up to ${count(Math.max(...values))}, today ${count(values.at(-1))}`},
      [h('path.grid', {d: [0, 50, 100].map(y => `M0 ${y}H${days.length}`).join('')}), days.map(bar)]),
    h('div.axis', h('span', dayName(days[0].day)), h('span', `today: ${count(values.at(-1))}`)));
}

const DAY_MS = 864e5;
const DAYS_DEFAULT = 30;
const DAYS_MAX = 366;
// From the bottom of a bar to its top.
const SHARES = [
  {name: 'Deleted', tone: 'good', of: ({deleted}) => deleted.items - deleted.put_back},
  {name: 'Changed', tone: 'busy', of: ({deleted, ...others}) => sum(Object.values(others).map(each => each.items - each.put_back))},
  {name: 'Put back', tone: 'undo', of: actions => sum(Object.values(actions).map(each => each.put_back))},
];

/** Each date of the period, and of the days before it on which one of its operations started. */
function datesOf({from, upto, days}) {
  const dayOf = time => Math.floor(new Date(time) / DAY_MS);
  const last = dayOf(Math.min(Date.now(), upto ? new Date(upto) - 1 : Infinity));
  const begun = Math.min(last, from ? dayOf(from) : last - DAYS_DEFAULT + 1, ...days.slice(0, 1).map(({day}) => dayOf(day)));
  const first = Math.max(begun, last - DAYS_MAX + 1);
  return Array.from({length: last - first + 1}, (_, i) => new Date((first + i) * DAY_MS).toISOString().slice(0, 10));
}

/** What went each day, from GET /history?by_day=1. A click on a day lists its operations, with the rest of `filter`. */
export function historyChart(history, filter = {}) {
  const byDate = new Map(history.days.map(({day, actions}) => [day, SHARES.map(share => share.of(actions))]));
  const dates = datesOf(history);
  const valuesOf = date => byDate.get(date) ?? SHARES.map(() => 0);
  const words = values => SHARES.map(({name}, i) => values[i] > 0 && `${count(values[i])} ${name.toLowerCase()}`).filter(Boolean).join(', ');
  const totals = SHARES.map((_, i) => sum(dates.map(date => valuesOf(date)[i])));
  const top = roundUp(Math.max(2, ...dates.map(date => sum(valuesOf(date)))));
  function bar(date, x) {
    const values = valuesOf(date);
    const height = Math.max(4, 100 * sum(values) / top); // a day with few items must differ from one with none
    const y = shares => 100 - height * sum(values.slice(0, shares)) / sum(values);
    const onclick = () => (location.hash = `/operations?${new URLSearchParams({...filter, since: date, until: date})}`);
    return sum(values) > 0 && h('g', {'data-day': date, onclick}, h('title', `${dayName(date)}: ${words(values)}`),
      SHARES.map(({tone}, i) => values[i] > 0 && h(`path.filled.${tone}`, {d: `M${x + 0.12} ${y(i)}h.76V${y(i + 1)}h-.76z`})));
  }
  return h('div.chart.days',
    h('div.scale', [top, 0].map(value => h('span', rough(value)))),
    drawing({viewBox: `0 0 ${dates.length} 100`, 'aria-label': `Items each day. In all: ${words(totals) || 'none'}`},
      [h('path.grid', {d: [0, 100].map(y => `M0 ${y}H${dates.length}`).join('')}), dates.map(bar)]),
    h('div.axis', h('span', dayName(dates[0])), legend(SHARES), h('span', `${dayName(dates.at(-1))} (UTC)`)));
}

// From the bottom of a cell to its top; `at` is the place in a cell of GET /operations/{id}/map.
const DONE = {name: 'Done', tone: 'good', at: 3};
const UNDONE = {name: 'Undone', tone: 'undo', at: 4};
const TALLIES = [
  {name: 'Quarantined', tone: 'bad', at: 5},
  {name: 'Active', tone: 'busy', at: 2},
  UNDONE,
  DONE,
  {name: 'To do', tone: 'idle', at: 1},
];

function cellPaths(cells) {
  const shapes = TALLIES.map(() => '');
  const width = 1 - Math.min(0.2, cells.length / 250);
  cells.forEach((cell, x) => {
    // One quarantined step among thousands must stay visible.
    const weights = TALLIES.map(({at}) => cell[at] && Math.max(cell[at], sum(cell.slice(1)) / 4));
    let y = 1;
    weights.forEach((weight, i) => {
      const height = weight / sum(weights);
      if (weight) shapes[i] += `M${x} ${y}h${width}v${-height}h${-width}z`;
      y -= height;
    });
  });
  return TALLIES.map(({tone}, i) => h(`path.${tone}`, {d: shapes[i]}));
}

/** Calls `onPick` with the first step of the cell that was clicked. */
export function stepMap(rows, nameOf, onPick) {
  return h('div.map', rows.map(({name, cells}) => {
    const total = ({at}) => sum(cells.map(cell => cell[at]));
    const summary = TALLIES.filter(total).map(tally => `${tally.name}: ${total(tally)}`).join(', ');
    function onclick(event) {
      const box = event.currentTarget.getBoundingClientRect();
      const cell = cells[Math.floor(cells.length * (event.clientX - box.left) / box.width)];
      if (cell) onPick(cell[0]);
    }
    return [
      h('span', name === null ? 'All others' : nameOf(name)),
      drawing({viewBox: `0 0 ${cells.length} 1`, 'aria-label': summary, onclick}, cellPaths(cells)),
      h('small', `${count(total(UNDONE) || total(DONE))} / ${count(sum(TALLIES.map(total)))}`),
    ];
  }));
}

export const mapLegend = () => legend([...TALLIES].reverse());
