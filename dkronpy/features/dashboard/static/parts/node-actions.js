// What the page of a node and the search can do with a node.
import { post } from '../core/api.js';
import { attempt } from './dialog.js';

export const nodePath = (name) => `nodes/${encodeURIComponent(name)}`;

export const undrain = (name) => attempt(() => post(`${nodePath(name)}/undrain`), `${name} is back in service.`);
