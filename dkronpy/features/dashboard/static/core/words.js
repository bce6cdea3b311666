// Words that all views share.

/** A number with its noun: `1 job`, `1,200 jobs`. */
export const counted = (count, one, many = `${one}s`) => `${count.toLocaleString('en')} ${count === 1 ? one : many}`;
