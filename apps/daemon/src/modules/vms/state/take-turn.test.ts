import { expect, it } from 'vitest';
import type { VmsStore } from '../../resources/definitions/vm';
import { createAllocations } from './allocations';
import { takeTurn } from './tasks';

it('queues a request again after a conflict, so that its retries do not compete with other requests', async () => {
  const emptyStore = { cache: { all: () => [] }, subscribe: () => undefined } as unknown as VmsStore;
  const deps = { allocations: createAllocations(emptyStore) };
  const attempts: string[] = [];
  const request = (name: string, results: string[]) => {
    const write = async () => {
      attempts.push(name);
      return results.shift();
    };
    return takeTurn(deps, { kind: 'vm.create', write }, { signal: new AbortController().signal });
  };
  const results = await Promise.all([request('a', ['retry', 'retry', 'done']), request('b', ['retry', 'done'])]);
  expect(results).toEqual(['done', 'done']);
  expect(attempts).toEqual(['a', 'b', 'a', 'b', 'a']);
});
