/**
 * Builds and parses the summary of a cluster that has no quorum. API responses contain only the summary, and some
 * messages quote its cause.
 */

const PREFIX = 'cannot write: ';

/** Returns the summary for a cause such as "2 of 3 voters are down". */
export const outageSummary = (cause: string): string => `${PREFIX}${cause}`;

/** Returns the cause that was passed to `outageSummary`. Any other summary is returned unchanged. */
export const outageCause = (summary: string): string =>
  summary.startsWith(PREFIX) ? summary.slice(PREFIX.length) : summary;
