/** Declares scenarios, and lets them wait on the simulated clock. */
import assert from 'node:assert/strict';
import { sleep, world } from './kernel/world';

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
const POLL_EVERY_MS = 500;

/** The scenarios of all `*.sim.ts` files, by their title. */
export const scenarios = new Map<string, () => Promise<unknown>>();

/** Declares a scenario. The title states the behavior that it tests. */
export const scenario = (title: string, run: () => Promise<unknown>): void => {
  if (scenarios.has(title)) throw new Error(`two scenarios have the title "${title}"`);
  scenarios.set(title, run);
};

/**
 * Declares a scenario that shows a known fault of the product. It passes while one of its assertions fails, and fails
 * once the fault is fixed. sim/README.md lists these faults.
 *
 * @public
 */
export const expectedFailure = (title: string, run: () => Promise<unknown>): void =>
  scenario(`expected failure: ${title}`, () => assert.rejects(run, assert.AssertionError));

/** The error of `until`. It means that something has not come back, and not that something unsafe has happened. */
export class WaitTimeout extends Error {}

/**
 * Polls until `find` returns a truthy value, and returns that value. An error counts as "not yet".
 *
 * @param description - Completes the sentence "Waiting until …".
 * @param withinMs - The limit in simulated time, so a scenario can assert a documented time.
 * @throws WaitTimeout
 */
export const until = async <T>(
  description: string,
  find: () => T | Promise<T>,
  withinMs = 3 * MINUTE,
): Promise<Exclude<T, false | null | undefined>> => {
  const deadlineMs = world.nowMs + withinMs;
  let lastError = '';
  for (; world.nowMs <= deadlineMs; await sleep(POLL_EVERY_MS))
    try {
      const found = await find();
      if (found) return found as Exclude<T, false | null | undefined>;
      lastError = '';
    } catch (error) {
      lastError = `: ${(error as Error).message}`;
    }
  throw new WaitTimeout(`waited ${withinMs / SECOND} s in vain until ${description}${lastError}`);
};

/** Polls until `read` returns a value that deeply equals `expected`. The timeout's error shows the last value. */
export const untilEqual = async (read: () => unknown, expected: unknown, withinMs?: number): Promise<void> => {
  const requireEqual = async (): Promise<true> => {
    const actual = await read();
    assert.deepEqual(actual, expected, `it is ${JSON.stringify(actual)}`);
    return true;
  };
  await until(`the value is ${JSON.stringify(expected)}`, requireEqual, withinMs);
};
