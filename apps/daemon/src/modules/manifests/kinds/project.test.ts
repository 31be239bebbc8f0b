import { describe, expect, it } from 'vitest';
import type { ReadContext } from '../kind-handler';
import { projectHandler } from './project';

const list = (unreadable: readonly string[]) => {
  const cache = { all: () => [], unreadable: () => unreadable };
  const resources = { of: () => ({ cache, read: async () => cache }) };
  return projectHandler.list({ resources } as unknown as ReadContext);
};

describe('the manifest handler for projects', () => {
  it('lists the defaults of the project default only if it has no record', async () => {
    expect(await list([])).toMatchObject([{ name: 'default', isImplicit: true }]);
    expect(await list(['default'])).toEqual([]);
  });
});
