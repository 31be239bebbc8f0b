// Tests that a command that fails in an unexpected way still explains its exit status.

import { expect, it } from 'vitest';
import { runQuorate } from './run';
import { useStubReplica } from './testing/stub-replica';

const replica = useStubReplica();

it('reports an unknown outcome on standard error if a change fails with an internal error', async () => {
  replica.services = { kv: { put: () => Promise.reject(new Error('a bug')) } };
  expect(await replica.run('kv put a 1')).toMatchObject({
    status: 13,
    out: '',
    err: expect.stringMatching(/^OUTCOME_UNKNOWN: .*kv.put/),
  });
});

it('reports an internal error if the event loop becomes empty while a command waits', async () => {
  const execute: typeof runQuorate = (args, deps) => {
    const terminal = { ...deps.terminal, readInput: () => new Promise<string>(() => undefined) };
    return runQuorate(args, { ...deps, terminal, stalled: Promise.resolve() });
  };
  expect(await replica.run(['apply', '-f', '-'], { execute })).toMatchObject({
    status: 70,
    err: expect.stringContaining('INTERNAL: the command stopped before it had finished'),
  });
});
