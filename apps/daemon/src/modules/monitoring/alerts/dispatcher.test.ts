import { setImmediate } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import { createDispatcher } from './dispatcher';

type Arguments = Parameters<typeof createDispatcher>;

/** Runs four rounds with a critical incident, whose alert always fails, and a warning. Returns the attempts. */
const listAttempts = async (error: AppError): Promise<string[]> => {
  const attempts: string[] = [];
  let nowMs = 3_600_000;
  let incidents = ['critical', 'warning'].map((severity) => ({
    id: severity,
    by: 'n0',
    current: { severity },
    summary: {},
    scope: { key: severity },
    checks: [{}],
    notified: {},
    openedMs: 0,
    untilMs: null,
  }));
  const context = {
    clock: { now: () => nowMs, monotonic: () => nowMs },
    gate: { isOpen: () => true },
    logger: { info: () => undefined, warn: () => undefined },
    observer: { feed: { get: () => ({ members: [], servedBy: { name: 'n0' } }) } },
    restoreHold: { feed: { get: () => null } },
    signal: new AbortController().signal,
  };
  const journal = {
    stored: () => ({ channels: [{ name: 'ops', ciphertext: 'x', severity: 'warning', quiet: null }], mutes: [] }),
    incidents: () => incidents,
    hasPendingChange: () => false,
    enqueue: ([step]: { id: string }[]) => {
      incidents = incidents.filter(({ id }) => id !== step?.id);
    },
  };
  const dispatcher = createDispatcher(context as unknown as Arguments[0], {
    journal: journal as unknown as Arguments[1]['journal'],
    notify: async (_channel, { incident }) => {
      attempts.push(incident.id);
      if (incident.id === 'critical') throw error;
    },
    wake: () => undefined,
  });
  for (let round = 0; round < 4; round += 1) {
    dispatcher.deliver(true);
    await setImmediate();
    nowMs += 60_000;
  }
  return attempts;
};

it('sends the other alerts while the receiver rejects one', async () => {
  const error = new AppError('HOST_REFUSED', { message: 'status 413' });
  expect(await listAttempts(error)).toEqual(['critical', 'warning', 'critical', 'critical']);
});

it('does not repeat an alert that some recipients have received', async () => {
  const error = new AppError('HOST_REFUSED', { message: 'rejected', data: { rejectedRecipients: ['a@example.org'] } });
  expect(await listAttempts(error)).toEqual(['critical', 'warning']);
});
