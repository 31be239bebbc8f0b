import { describe, expect, it } from 'vitest';
import { isBuiltInKind, isLocalClass, isSameClass, type JobClass } from './job-class';

const defaultClass: JobClass = { queue: 'default', kind: null, replica: null };

describe('job classes', () => {
  it.each([
    ['the default class of a queue', defaultClass, true],
    ['a class of this replica', { ...defaultClass, replica: 'n1' }, true],
    ['a class of another replica', { ...defaultClass, replica: 'n2' }, false],
    ['a class of an external kind', { ...defaultClass, kind: 'video.encode' }, false],
    [
      'a class of an external kind that is pinned to this replica',
      { ...defaultClass, kind: 'video.encode', replica: 'n1' },
      false,
    ],
  ] as const)('%s can be claimed by the built-in worker of n1: %s', (_, jobClass, expected) => {
    expect(isLocalClass(jobClass, 'n1')).toBe(expected);
  });

  it('are equal if queue, kind and replica are equal', () => {
    expect(isSameClass(defaultClass, { ...defaultClass })).toBe(true);
    for (const overrides of [{ queue: 'q' }, { kind: 'a' }, { replica: 'n1' }])
      expect(isSameClass(defaultClass, { ...defaultClass, ...overrides })).toBe(false);
  });
});

describe('isBuiltInKind', () => {
  it.each(['http.request', 'http', 'command.run', 'backup.x', 'maintenance.compact', 'storage-pool.scan'])(
    'is true for %s',
    (kind) => {
      expect(isBuiltInKind(kind)).toBe(true);
    },
  );
  it.each(['video.encode', 'https.request', 'my.http.request', 'storage.scan'])('is false for %s', (kind) => {
    expect(isBuiltInKind(kind)).toBe(false);
  });
});
