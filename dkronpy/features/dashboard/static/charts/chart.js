// A chart of runs over time, drawn by uPlot in the page's colours. A click on a point opens its run.
import uPlot from '../vendor/uplot.js';
import { html, useEffect, useRef } from '../lib.js';
import { theme } from '../core/prefs.js';
import { dayKey, show, span, zoneOf } from '../core/time.js';

const SECOND = 1000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
/** The steps between ticks of durations (ms): round numbers of the unit in which they are shown. */
const STEPS = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500], ...[1, 2, 5, 10, 15, 30].map((n) => n * SECOND), ...[1, 2, 5, 10, 15, 30].map((n) => n * MINUTE),
  ...[1, 2, 3, 6, 12].map((n) => n * HOUR), ...[1, 2, 5, 10, 20, 50, 100, 200, 500].map((n) => n * DAY),
];
/** The least distance (pixels) between two dates. */
const DATE_WIDTH = 90;
/** How far (pixels) from a point a click still counts. */
const REACH = 12;
/** From this distance (pixels) on, the pointer was dragged. */
const DRAGGED = 4;
const HEADROOM = 1.06;

/**
 * `series`: [{label, tone, points: [ms or null]}] at the `times` (ms, ascending). `told` says it in words.
 * `addresses`: what a click on the point of each time opens.
 */
export function Chart({ times, series, height = 170, told, zone, addresses }) {
  const element = useRef(null);
  const chart = useRef(null);
  const drawn = useRef(null);
  drawn.current = { columns: [times.map((time) => time / SECOND), ...series.map((one) => one.points)], addresses };
  useEffect(() => {
    const place = element.current;
    const draw = () => {
      chart.current?.destroy();
      chart.current = new uPlot(options(place, series, height, zone), drawn.current.columns, place);
      opening(chart.current, (index) => drawn.current.addresses[index]);
    };
    draw();
    const resized = new ResizeObserver(() => chart.current.setSize({ width: place.clientWidth, height }));
    resized.observe(place);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.addEventListener('change', draw);
    return () => {
      scheme.removeEventListener('change', draw);
      resized.disconnect();
      chart.current.destroy();
      chart.current = null;
    };
  }, [theme.value, zone, zoneOf(zone)]);
  useEffect(() => update(chart.current, drawn.current.columns), [times, series]);
  return html`<div class="chart" ref=${element} role="img" aria-label=${told}></div>`;
}

/** Show other data. An enlarged part stays as it is. */
function update(chart, columns) {
  const [times] = chart.data;
  if (columns[0] === times) return;
  const { min, max } = chart.scales.x;
  chart.setData(columns);
  if (min > times[0] || max < times.at(-1)) chart.setScale('x', { min, max });
}

/** Open the run whose point is clicked. Dragging enlarges a part of the chart instead. */
function opening(chart, addressOf) {
  const near = () => {
    const { idx, left, top } = chart.cursor;
    if (idx === null || idx === undefined) return null;
    const x = chart.valToPos(chart.data[0][idx], 'x');
    const hit = chart.data.slice(1).some((points) => points[idx] !== null && Math.hypot(x - left, chart.valToPos(points[idx], 'y') - top) < REACH);
    return hit ? addressOf(idx) : null;
  };
  chart.over.addEventListener('mousemove', () => {
    chart.over.style.cursor = near() ? 'pointer' : '';
  });
  let pressed = 0;
  chart.over.addEventListener('mousedown', (event) => {
    pressed = event.clientX;
  });
  chart.over.addEventListener('click', (event) => {
    if (Math.abs(event.clientX - pressed) < DRAGGED && near()) location.hash = near();
  });
}

/** The labels of times (s): the day where it changes, and otherwise the time of day. */
function dates(ticks, step, zone) {
  let last = '';
  return ticks.map((tick) => {
    const day = dayKey(tick * SECOND, zone);
    const changed = day !== last;
    last = day;
    if (step >= DAY / SECOND) return show(tick * SECOND, 'day', zone);
    const time = show(tick * SECOND, step < MINUTE / SECOND ? 'time' : 'minute', zone);
    return changed ? `${time}\n${show(tick * SECOND, 'day', zone)}` : time;
  });
}

function options(place, series, height, zone) {
  const style = getComputedStyle(place);
  // a canvas doesn't support light-dark(), so let an element resolve the colour
  const colour = (name) => {
    place.style.color = `var(${name})`;
    const found = getComputedStyle(place).color;
    place.style.color = '';
    return found;
  };
  const axis = { stroke: colour('--muted'), grid: { stroke: colour('--line'), width: 1 }, ticks: { show: false }, font: `12px ${style.fontFamily}` };
  return {
    width: place.clientWidth || 600, height, legend: { show: true, live: true }, cursor: { y: false, drag: { click: () => {} } }, // `opening` tells clicks from drags
    tzDate: (time) => uPlot.tzDate(new Date(time * SECOND), zoneOf(zone)), // ticks are at midnight on the clock that the page shows
    scales: { y: { range: (_, low, high) => [0, Math.max((high ?? 0) * HEADROOM, 1)] } },
    axes: [
      { ...axis, space: DATE_WIDTH, values: (_, ticks, __, ___, step) => dates(ticks, step, zone) },
      { ...axis, size: 70, incrs: STEPS, values: (_, ticks) => ticks.map((tick) => (tick ? span(tick).replace('.0 s', ' s') : '0')) },
    ],
    series: [
      { label: 'Due', value: (_, value) => (value === null ? '–' : show(value * SECOND, 'full', zone)) },
      ...series.map((one) => ({
        label: one.label, stroke: colour(one.tone), width: one.line ? 1.5 : 0, paths: one.line ? undefined : () => null,
        points: { show: true, size: 5, fill: colour(one.tone), stroke: colour(one.tone) }, value: (_, value) => (value === null ? '–' : span(value)),
      })),
    ],
  };
}
