// Formats the text output of `quorate host add`, which adopts a running host as a replica.

import type { AdoptState } from '@quorate/core/api/adopt';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatJoinLine } from './members';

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
