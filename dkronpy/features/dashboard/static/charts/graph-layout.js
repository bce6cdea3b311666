// Places the steps of a chain, and draws the lines between them. A small chain has cards from left to right. Any other
// gets one row for each step, with its lines in lanes beside them like a graph of commits, so that nothing scrolls sideways.
import { html, useLayoutEffect, useRef, useState } from '../lib.js';

/**
 * @typedef {{job_name: string, parents: Record<string, string>}} Step `parents` has the condition on each.
 * @typedef {{x: number, y: number, isJoin?: boolean}} Point
 * @typedef {object} Layout
 * @property {'cards' | 'rows'} kind
 * @property {number} height
 * @property {Point[]} points Where each step is: the corner of its card, or its dot.
 * @property {(point: Point) => Record<string, string>} styleAt
 * @property {(from: Point, to: Point) => string} pathBetween
 */

const CARD = { minWidth: 184, maxWidth: 320, gapX: 40, gapY: 12, maxRows: 3 };
const ROW = { height: 40, denseHeight: 28, denseFrom: 14, margin: 16, laneWidth: 12, maxLanesWidth: 60 };

/**
 * The layout for the width of the element that gets `frame` as its ref.
 * @param {Step[]} steps Each after its parents.
 * @param {number} cardHeight
 */
export function useLayout(steps, cardHeight) {
  const frame = useRef(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const measure = () => setWidth(frame.current.clientWidth);
    measure();
    addEventListener('resize', measure);
    return () => removeEventListener('resize', measure);
  }, []);
  return { frame, layout: asCards(steps, width, cardHeight) ?? asRows(steps) };
}

/** @param {{steps: Step[], layout: Layout, dots: string[]}} props `dots` has the classes of each step's dot in a row. */
export function Lines({ steps, layout: { kind, height, points, pathBetween }, dots }) {
  const pointOf = Object.fromEntries(steps.map((step, index) => [step.job_name, points[index]]));
  return html`<svg class="graph" height=${height} aria-hidden="true">
    ${steps.flatMap((step) => Object.entries(step.parents).map(([parent, on]) => html`<path class="edge edge-${on}" d=${pathBetween(pointOf[parent], pointOf[step.job_name])} />`))}
    ${kind === 'rows' && points.map(({ x, y }, index) => html`<circle class=${dots[index]} cx=${x} cy=${y} r="4" />`)}
  </svg>`;
}

/**
 * @param {Step[]} steps
 * @param {number} available
 * @param {number} height
 * @returns {Layout | null} null if the cards don't fit, or if a line would pass behind one.
 */
function asCards(steps, available, height) {
  const places = new Map();
  /** @type {number[]} How many steps each column has. */
  const sizes = [];
  for (const step of steps) {
    const column = Math.max(0, ...Object.keys(step.parents).map((job) => places.get(job).column + 1));
    const row = sizes[column] ?? 0;
    places.set(step.job_name, { column, row });
    sizes[column] = row + 1;
  }
  const rows = Math.max(...sizes);
  const width = Math.min((available + CARD.gapX) / sizes.length - CARD.gapX, CARD.maxWidth);
  const skipsColumn = steps.some((step) => new Set(Object.keys(step.parents).map((job) => places.get(job).column)).size > 1);
  if (width < CARD.minWidth || rows > CARD.maxRows || skipsColumn) return null;
  const pitch = height + CARD.gapY;
  return {
    kind: 'cards',
    height: rows * pitch - CARD.gapY,
    points: [...places.values()].map(({ column, row }) => ({ x: column * (width + CARD.gapX), y: (row + (rows - sizes[column]) / 2) * pitch })),
    styleAt: ({ x, y }) => ({ left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${height}px` }),
    pathBetween(from, to) {
      const [start, end] = [from.y + height / 2, to.y + height / 2];
      const middle = to.x - CARD.gapX / 2 - 4;
      return `M${from.x + width} ${start}C${middle} ${start} ${middle} ${end} ${to.x - 8} ${end}h6m-4 -4l4 4l-4 4`;
    },
  };
}

/**
 * @param {Step[]} steps
 * @returns {Layout}
 */
function asRows(steps) {
  const lanes = lanesOf(steps);
  const lastLane = Math.max(...lanes);
  const laneWidth = Math.min(ROW.laneWidth, ROW.maxLanesWidth / lastLane);
  const height = steps.length < ROW.denseFrom ? ROW.height : ROW.denseHeight;
  return {
    kind: 'rows',
    height: steps.length * height,
    points: lanes.map((lane, row) => ({ x: ROW.margin + lane * laneWidth, y: (row + 0.5) * height, isJoin: isJoin(steps[row]) })),
    styleAt: () => ({ height: `${height}px`, paddingLeft: `${2 * ROW.margin + lastLane * laneWidth}px` }),
    pathBetween(from, to) {
      const bend = Math.sign(to.x - from.x) * laneWidth;
      if (to.isJoin) return `M${from.x} ${from.y}H${to.x - bend}q${bend} 0 ${bend} 12V${to.y}`;
      return `M${from.x} ${from.y}V${to.y - 12}q0 12 ${bend} 12H${to.x}`;
    },
  };
}

/** @param {Step} step */
const isJoin = (step) => Object.keys(step.parents).length > 1;

/**
 * The lane of each step. Lines to a join share the join's lane, and all others share their parent's, so that
 * twenty steps side by side need three lanes. An only child continues in its parent's lane.
 * @param {Step[]} steps
 */
function lanesOf(steps) {
  /** @type {Map<number, number>} */
  const lanes = new Map();
  /** @type {number[]} The row from which each lane is free. */
  const freeFrom = [];
  /** @param {number} row */
  const freeLane = (row) => [...freeFrom, row].findIndex((first) => first <= row);
  return steps.map((step, row) => {
    const lane = lanes.get(row) ?? freeLane(row);
    const dependents = steps.flatMap((other, index) => (Object.hasOwn(other.parents, step.job_name) ? [index] : []));
    const children = dependents.filter((index) => !isJoin(steps[index]));
    freeFrom[lane] = Math.max(row, ...children) + 1;
    if (children.length === 1) lanes.set(children[0], lane);
    for (const join of dependents.filter((index) => isJoin(steps[index]) && !lanes.has(index))) {
      const reserved = freeLane(row);
      lanes.set(join, reserved);
      freeFrom[reserved] = join + 1;
    }
    return lane;
  });
}
