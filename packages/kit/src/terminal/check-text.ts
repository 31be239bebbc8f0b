import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import type { Check } from '@quorate/core/plans/check';
import { sanitizeLine } from './sanitize-line';

/** Formats one line for each check, with the suggested fix, if any, on the next line. Every line ends with a newline. */
export const formatChecks = (checks: readonly Check[]): string => {
  const idWidth = Math.max(0, ...checks.map(({ id }) => id.length));
  const hostWidth = Math.max(0, ...checks.map(({ host = '' }) => host.length));
  return checks
    .flatMap(({ verdict, id, host = '', detail, fix }) => [
      [verdict, id.padEnd(idWidth), host.padEnd(hostWidth), detail].filter((cell) => cell !== '').join('  '),
      ...(fix === null ? [] : [`      fix: ${fix}`]),
    ])
    .map((line) => `${sanitizeLine(line)}\n`)
    .join('');
};

/** Formats the checks of a join, with the side that ran each check in the place of the host. */
export const formatJoinChecks = (checks: readonly JoinCheck[]): string =>
  formatChecks(checks.map((check) => ({ ...check, host: check.side })));
