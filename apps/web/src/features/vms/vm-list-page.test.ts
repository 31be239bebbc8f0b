import type { ResourceChanges } from '@quorate/core/api/resources';
import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { applyVmsMessage, type PageInput } from './vm-list-page';

const buildVm = (
  fullName: string,
  status: Partial<Vm['status']> = {},
  labels: Vm['metadata']['labels'] = { app: 'web' },
) => ({ metadata: { fullName, labels }, status: { node: 'n1', state: 'running', usage: null, ...status } }) as Vm;

/** A page in the middle of a list. It covers the names after "b", up to and including "f". */
const PAGE = { items: [buildVm('d'), buildVm('f')], nextCursor: 'f' } as ListVmsOutput;

const apply = (message: Partial<ResourceChanges<Vm>>, input: PageInput = {}, page = PAGE) =>
  applyVmsMessage(
    page,
    { isReset: false, isSynced: true, changed: [], deleted: [], ...message },
    { cursor: 'b', ...input },
  );

describe('applyVmsMessage', () => {
  it('replaces a changed VM and keeps the objects of the other VMs', () => {
    const { page, outdated } = apply({ changed: [buildVm('f', { state: 'crashed' })] });
    expect(page.items[0]).toBe(PAGE.items[0]);
    expect(page.items[1]?.status.state).toBe('crashed');
    expect(outdated).toBe('totals');
  });

  it('keeps the page when only VMs of other pages or other filters change', () => {
    const changed = [buildVm('b'), buildVm('e', {}, {}), buildVm('g')];
    const { page, outdated } = apply({ changed, deleted: ['a'] }, { selector: 'app=web' });
    expect(page).toBe(PAGE);
    expect(outdated).toBe('totals');
  });

  it('removes a deleted VM', () => {
    expect(apply({ deleted: ['d'] })).toMatchObject({
      page: { items: [{ metadata: { fullName: 'f' } }] },
      outdated: 'rows',
    });
  });

  it('requests the page again when a VM enters or leaves it, and after a reconnection', () => {
    expect(apply({ changed: [buildVm('e')] }).outdated).toBe('rows');
    expect(apply({ changed: [buildVm('z')] }, {}, { ...PAGE, nextCursor: null }).outdated).toBe('rows');
    expect(apply({ changed: [buildVm('d', { state: 'stopped' })] }, { state: 'running' }).outdated).toBe('rows');
    expect(apply({ changed: [buildVm('d', { node: 'n2' })] }, { node: 'n1' }).outdated).toBe('rows');
    expect(apply({ isReset: true }).outdated).toBe('rows');
  });
});
