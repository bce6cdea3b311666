/** The types of a job's parameters, in words. */
export const TYPES = { string: 'text', integer: 'a whole number', number: 'a number', boolean: 'true or false', date: 'a date' };
