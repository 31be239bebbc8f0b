import type { ListVmsOutput, Vm, VmsMessage } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { applyVmsMessage, type PageInput } from './vm-list-page';

const buildVm = (name: string, fields: Partial<Vm> = {}) =>
  ({ name, node: 'n1', state: 'running', labels: { app: 'web' }, usage: null, ...fields }) as Vm;

/** A page in the middle of a list. It covers the names after "b", up to and including "f". */
const PAGE = { vms: [buildVm('d'), buildVm('f')], nextCursor: 'f' } as ListVmsOutput;

const apply = (message: Partial<VmsMessage>, input: PageInput = {}, page = PAGE) =>
  applyVmsMessage(
    page,
    { isReset: false, isSynced: true, vms: [], deleted: [], ...message },
    { cursor: 'b', ...input },
  );

describe('applyVmsMessage', () => {
  it('replaces a changed VM and keeps the objects of the other VMs', () => {
    const { page, outdated } = apply({ vms: [buildVm('f', { state: 'crashed' })] });
    expect(page.vms[0]).toBe(PAGE.vms[0]);
    expect(page.vms[1]?.state).toBe('crashed');
    expect(outdated).toBe('totals');
  });

  it('keeps the page when only VMs of other pages or other filters change', () => {
    const vms = [buildVm('b'), buildVm('e', { labels: {} }), buildVm('g')];
    const { page, outdated } = apply({ vms, deleted: ['a'] }, { selector: 'app=web' });
    expect(page).toBe(PAGE);
    expect(outdated).toBe('totals');
  });

  it('removes a deleted VM', () => {
    expect(apply({ deleted: ['d'] })).toMatchObject({ page: { vms: [{ name: 'f' }] }, outdated: 'rows' });
  });

  it('requests the page again when a VM enters or leaves it, and after a reconnection', () => {
    expect(apply({ vms: [buildVm('e')] }).outdated).toBe('rows');
    expect(apply({ vms: [buildVm('z')] }, {}, { ...PAGE, nextCursor: null }).outdated).toBe('rows');
    expect(apply({ vms: [buildVm('d', { state: 'stopped' })] }, { state: 'running' }).outdated).toBe('rows');
    expect(apply({ vms: [buildVm('d', { node: 'n2' })] }, { node: 'n1' }).outdated).toBe('rows');
    expect(apply({ isReset: true }).outdated).toBe('rows');
  });
});
