// Lets the browser free what a view showed earlier.
//
// If Preact skips a component, its old and its new element share their children, and those point to the new tree. So an old
// tree leads to a later one, and that to the next. A single reference to an old element, as in the properties of its parent,
// would keep them all. `__c` is an element's component and `__k` its children: Preact keeps these names for its add-ons.
import { options } from '../vendor/preact.js';

const newest = new WeakMap();
const others = options.diffed;

options.diffed = (element) => {
  const component = element.__c;
  if (component) {
    const old = newest.get(component);
    if (old && old !== element) old.__k = null;
    newest.set(component, element);
  }
  others?.(element);
};
