import { describe, expect, it } from 'vitest';
import { BUILT_IN_KINDS } from '../jobs/built-in-kinds';
import { getTaskSubject, isTaskKind } from './task-jobs';

describe('isTaskKind', () => {
  it('includes every built-in kind except webhooks and commands', () => {
    expect(Object.keys(BUILT_IN_KINDS).filter((kind) => !isTaskKind(kind))).toEqual(['http.request', 'command.run']);
  });

  it('includes a reserved kind of a newer version, and no custom kind', () => {
    expect(['vm.hibernate', 'invoice.print'].map(isTaskKind)).toEqual([true, false]);
  });
});

describe('getTaskSubject', () => {
  it.each([
    ['vm.migrate', { name: 'web', pool: 'fast' }, { type: 'vm', name: 'web' }],
    ['vm.backup', { vm: 'web', policy: 'nightly' }, { type: 'vm', name: 'web' }],
    ['vm.backup-policy', { policy: 'nightly' }, { type: 'policy', name: 'nightly' }],
    ['image.copy', { name: 'debian', pool: 'fast' }, { type: 'image', name: 'debian' }],
    ['storage-pool.scan', { pool: 'fast' }, { type: 'pool', name: 'fast' }],
    ['backup.verify', { name: 'quorate.db' }, null],
  ])('finds the subject of %s', (kind, payload, subject) => {
    expect(getTaskSubject({ kind, payload, replica: null })).toEqual(subject);
  });
});
