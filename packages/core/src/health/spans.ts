/** Spans of time as conditions tell them: coarse, so that they do not change with every look. Milliseconds. */

/** For the eye of somebody who has to plan: days from two on, hours below. */
export const duration = (ms: number): string => {
  const hours = ms / 3_600_000;
  if (hours < 1) return 'less than an hour';
  return hours < 48
    ? `${Math.floor(hours)} hour${Math.floor(hours) === 1 ? '' : 's'}`
    : `${Math.floor(hours / 24)} days`;
};

export const ago = (ms: number): string =>
  ms < 60_000 ? 'less than a minute ago' : `${Math.floor(ms / 60_000)} min ago`;
