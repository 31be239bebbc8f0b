import { NO_STORAGE_PROBLEMS } from '@quorate/core/storage/status';
import { expect, it } from 'vitest';
import { createConfirmation } from './confirmation';

const unavailable = (...hosts: string[]) => ({ ...NO_STORAGE_PROBLEMS, STORAGE_DATA_UNAVAILABLE: [{ hosts }] });

it('reports unavailable data only if it stays unavailable, unless two hosts are down', () => {
  const isConfirmed = createConfirmation();
  expect(isConfirmed(unavailable('n3'), 0)).toBe(false);
  expect(isConfirmed(unavailable('n3'), 2_000)).toBe(false);
  expect(isConfirmed(NO_STORAGE_PROBLEMS, 20_000)).toBe(true);
  expect(isConfirmed(unavailable(), 40_000)).toBe(false);
  expect(isConfirmed(unavailable(), 60_000)).toBe(true);
  expect(createConfirmation()(unavailable('n2', 'n3'), 0)).toBe(true);
});
