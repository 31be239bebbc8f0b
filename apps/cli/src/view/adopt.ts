// Formats the text output of `quorate cluster member add`, which adopts a running host as a replica.

import type { AdoptState } from '@quorate/core/api/adopt';
import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import { formatJoinLine } from './members';
import { sanitizeLine } from './table';

/** Formats one line per preflight check, with the suggested fix, if any, on the next line. */
export const formatPreflightChecks = (checks: readonly JoinCheck[]): string =>
  checks
    .map((check) => {
      const line = `${check.verdict.padEnd(4)}  ${check.id.padEnd(18)} ${check.side.padEnd(8)} ${sanitizeLine(check.detail)}\n`;
      return check.fix === null ? line : `${line}      fix: ${sanitizeLine(check.fix)}\n`;
    })
    .join('');

/** Formats the current state of an adoption as one line. */
export const formatAdoptState = (state: AdoptState, role: 'voter' | 'standby' = 'voter'): string => {
  const name = state.name ?? 'the host';
  switch (state.phase) {
    case 'checked':
      return `${name} was not changed (--check-only)`;
    case 'accepted':
      return `${name} accepted the request and is restarting to join`;
    case 'joining':
      return state.join === null ? `${name} is joining` : formatJoinLine(state.join);
    case 'promoted':
      return `${name} joined the cluster as a ${role}`;
    case 'failed':
      return `${name} failed to join: ${sanitizeLine(state.error?.message ?? 'unknown error')}`;
  }
};
