import { describe, expect, it } from 'vitest';
import { createNameSorter, getPageByName, getSortedPage, type SortableVm } from './sort-vms';

const BASE = {
  state: 'running',
  node: 'n1',
  cpus: 1,
  cpuPercent: null,
  memoryBytes: 1,
  diskBytes: 1,
  ha: false,
} as const;
const VMS: readonly SortableVm[] = [
  { ...BASE, name: 'vm1', lastBackupAtMs: 20, runningSinceMs: 100 },
  { ...BASE, name: 'vm10', lastBackupAtMs: null, runningSinceMs: null },
  { ...BASE, name: 'vm2', lastBackupAtMs: 10, runningSinceMs: 50 },
];
const list = (input: Partial<Parameters<typeof getSortedPage>[1]>) => {
  const { page, nextCursor } = getSortedPage(VMS, { limit: 10, ...input }, (vm) => vm);
  return [page.map(({ name }) => name).join(' '), nextCursor];
};

describe('getSortedPage', () => {
  it('puts VMs without a backup before the oldest backup, and stopped VMs after the shortest uptime', () => {
    expect(list({ sort: 'lastBackup' })).toEqual(['vm10 vm2 vm1', null]);
    expect(list({ sort: 'uptime', descending: true })).toEqual(['vm2 vm1 vm10', null]);
  });

  it('sorts all VMs before it cuts the pages', () => {
    expect(list({ sort: 'name', descending: true, limit: 2 })).toEqual(['vm10 vm2', '2']);
    expect(list({ sort: 'name', descending: true, limit: 2, cursor: '2' })).toEqual(['vm1', null]);
  });

  it('rejects the cursor of an unsorted list', () => {
    expect(() => list({ sort: 'node', cursor: 'vm1' })).toThrow('cursor');
  });
});

describe('getPageByName', () => {
  const vms = createNameSorter()(['vm01', 'vm1', 'vm10', 'vm2'].map((name) => ({ name })));
  const listPage = (input: { cursor?: string; descending?: boolean; limit: number }) => {
    const { page, nextCursor } = getPageByName(vms, input);
    return [page.map(({ name }) => name).join(' '), nextCursor];
  };

  it('keeps the natural order across pages, also for names with equal numbers', () => {
    expect(listPage({ limit: 1 })).toEqual(['vm01', 'vm01']);
    expect(listPage({ limit: 2, cursor: 'vm01' })).toEqual(['vm1 vm2', 'vm2']);
    expect(listPage({ limit: 2, cursor: 'vm2' })).toEqual(['vm10', null]);
  });

  it('continues backward, and after a VM that no longer exists', () => {
    expect(listPage({ limit: 1, cursor: 'vm10', descending: true })).toEqual(['vm2', 'vm2']);
    expect(listPage({ limit: 1, cursor: 'vm3' })).toEqual(['vm10', null]);
  });
});
