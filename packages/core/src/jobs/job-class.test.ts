import { describe, expect, it } from 'vitest';
import { isBuiltInKind, isOwnClass, isSameClass, type JobClass } from './job-class';

const plain: JobClass = { queue: 'default', kind: null, replica: null };

describe('the class of a job', () => {
  it.each([
    ['the plain class of a queue', plain, true],
    ['a class of this replica', { ...plain, replica: 'n1' }, true],
    ['a class of another replica', { ...plain, replica: 'n2' }, false],
    ['a class of a kind from outside', { ...plain, kind: 'video.encode' }, false],
    [
      'a class of a kind from outside that names this replica',
      { ...plain, kind: 'video.encode', replica: 'n1' },
      false,
    ],
  ] as const)('%s may be claimed directly by the worker of n1: %s', (_, one, isOwn) => {
    expect(isOwnClass(one, 'n1')).toBe(isOwn);
  });

  it('is the same when queue, kind and replica are', () => {
    expect(isSameClass(plain, { ...plain })).toBe(true);
    for (const part of [{ queue: 'q' }, { kind: 'a' }, { replica: 'n1' }])
      expect(isSameClass(plain, { ...plain, ...part })).toBe(false);
  });
});

describe('a kind', () => {
  it.each(['http.request', 'http', 'command.run', 'backup.x', 'maintenance.compact', 'storage-pool.scan'])(
    "%s is Quorate's own",
    (kind) => {
      expect(isBuiltInKind(kind)).toBe(true);
    },
  );
  it.each(['video.encode', 'https.request', 'my.http.request', 'storage.scan'])("%s may be somebody else's", (kind) => {
    expect(isBuiltInKind(kind)).toBe(false);
  });
});
