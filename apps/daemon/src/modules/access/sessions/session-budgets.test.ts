import { expect, it } from 'vitest';
import type { AccessView } from '../authentication/access-view';
import type { UserRecord } from '../definitions/user';
import { createSessionBudgets, MAX_SESSIONS, MAX_SIGN_INS_PER_HOUR } from './session-budgets';

const member = { id: 'u1', userName: 'eve', role: 'member' } as UserRecord;
const operator = { ...member, role: 'operator' } as const;

const setUp = () => {
  const time = { nowMs: 0 };
  const sessions = Array.from({ length: MAX_SESSIONS + 2 }, (_, index) => {
    const value = { id: `s${index}`, userId: index === 0 ? 'u2' : 'u1', lastUsedAtMs: index };
    return [value.id, { value }] as const;
  });
  const view = { groups: () => new Map(), sessions: () => new Map(sessions) } as unknown as AccessView;
  return { time, ...createSessionBudgets({ view, clock: { now: () => time.nowMs } }) };
};

it("limits a member's sign-ins within an hour", () => {
  const { time, countSignIn } = setUp();
  for (let count = 0; count < MAX_SIGN_INS_PER_HOUR; count += 1) countSignIn(member);
  expect(() => countSignIn(member)).toThrow('sign-ins per hour');
  countSignIn(operator);
  time.nowMs = 3_600_000;
  countSignIn(member);
});

it("selects a member's least recently used sessions", () => {
  const { listExcessSessions } = setUp();
  expect([listExcessSessions(member), listExcessSessions(operator)]).toEqual([['s1'], []]);
});
