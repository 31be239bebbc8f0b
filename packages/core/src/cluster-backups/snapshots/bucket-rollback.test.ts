import { describe, expect, it } from 'vitest';
import { planRollback } from './bucket-rollback';

const AT_MS = 10;

/** Plans a history such as "a@1 x@12", oldest first: the content "a" at time 1, and a delete marker at time 12. */
const plan = (history: string, key = 'c/object') => {
  const entries = history
    .split(' ')
    .toReversed()
    .map((id, index) => ({
      id,
      etag: id.charAt(0),
      modifiedAtMs: Number(id.slice(2)),
      isLatest: index === 0,
      sizeBytes: 1,
    }));
  const versions = entries.filter(({ etag }) => etag !== 'x');
  return planRollback({ key, versions, markers: entries.filter(({ etag }) => etag === 'x') }, AT_MS);
};

describe('planRollback', () => {
  it.each([
    ['a@1', 'keep', 'a@1'],
    ['a@1 b@2 c@10', 'copy', 'b@2'],
    ['a@1 b@11 x@12', 'copy', 'a@1'],
    ['a@1 b@11 a@20', 'keep', 'a@1'],
    ['a@1 x@2 b@2 c@11', 'copy', 'b@2'],
  ])('plans %s as %s of %s', (history, kind, id) => {
    expect(plan(history)).toMatchObject({ kind, version: { id } });
  });

  it('removes only the delete markers that hide the version', () => {
    expect(plan('a@1 x@2 b@3 x@11 x@12')).toMatchObject({ kind: 'undelete', markerIds: ['x@12', 'x@11'] });
  });

  it('hides what did not exist at the time', () => {
    for (const history of ['a@11', 'a@1 x@2 b@11']) expect(plan(history)?.kind, history).toBe('hide');
    for (const history of ['a@1 x@2', 'a@1 x@1', 'a@11 x@12', 'x@12']) expect(plan(history), history).toBeNull();
  });

  it('does not restore a lock file', () => {
    expect(plan('a@1 x@11', `c.vms/restic/p/locks/${'a'.repeat(64)}`)).toBeNull();
  });
});
