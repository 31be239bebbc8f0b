import type { PullInState } from '@quorate/core/api/push-join';
import type { JoinCheck } from '@quorate/core/join/saga';
import { joinLine } from './members';
import { oneLine } from './table';

/** One line per check; the fix below it. */
export const checksView = (checks: readonly JoinCheck[]): string =>
  checks
    .map((check) => {
      const line = `${check.verdict.padEnd(4)}  ${check.id.padEnd(18)} ${check.side.padEnd(8)} ${oneLine(check.detail)}\n`;
      return check.fix === null ? line : `${line}      fix: ${oneLine(check.fix)}\n`;
    })
    .join('');

/** Where a host is on its way: one line. */
export const pullInLine = (state: PullInState, role: 'voter' | 'standby' = 'voter'): string => {
  const name = state.name ?? 'the host';
  switch (state.phase) {
    case 'checked':
      return `${name} was not changed (--check-only)`;
    case 'accepted':
      return `${name} accepted the request and is restarting to join`;
    case 'joining':
      return state.join === null ? `${name} is joining` : joinLine(state.join);
    case 'promoted':
      return `${name} joined the cluster as a ${role}`;
    case 'failed':
      return `${name} failed to join: ${oneLine(state.error?.message ?? 'unknown error')}`;
  }
};
