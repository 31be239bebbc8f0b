// Derives the current state of a join token, and defines how the token list shows and sorts the states.

import type { JoinToken } from '@quorate/core/api/join-tokens';
import { Ban, CircleCheck, CircleDashed, Clock, type LucideIcon } from 'lucide-react';
import type { Tone } from '../../ui/tone';

export type TokenState = JoinToken['state'];
type TokenStateDisplay = { readonly tone: Tone; readonly label: string; readonly icon: LucideIcon };

export const TOKEN_STATE_DISPLAY = {
  active: { tone: 'ok', label: 'Active', icon: CircleCheck },
  exhausted: { tone: 'neutral', label: 'Used up', icon: CircleDashed },
  expired: { tone: 'neutral', label: 'Expired', icon: Clock },
  revoked: { tone: 'neutral', label: 'Revoked', icon: Ban },
} as const satisfies Record<TokenState, TokenStateDisplay>;

/** Returns the token's state at `nowMs`. A token that was active when the list was loaded may have expired since. */
export const getJoinTokenState = (token: Pick<JoinToken, 'state' | 'expiresAt'>, nowMs: number): TokenState =>
  token.state === 'active' && Date.parse(token.expiresAt) <= nowMs ? 'expired' : token.state;

/** Sorts active tokens first, then by creation time, newest first. */
export const sortTokens = (tokens: readonly JoinToken[], nowMs: number): JoinToken[] => {
  const rank = (token: JoinToken): number => (getJoinTokenState(token, nowMs) === 'active' ? 0 : 1);
  return [...tokens].sort((a, b) => rank(a) - rank(b) || Date.parse(b.createdAt) - Date.parse(a.createdAt));
};
