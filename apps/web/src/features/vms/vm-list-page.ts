/** Applies the messages of `vms.watch` to the one page of VMs that the list displays. */
import type { ListVmsInput, ListVmsOutput, Vm, VmsMessage } from '@quorate/core/api/vms';
import { compileSelector } from '@quorate/core/resources/label-selector';

/** The parameters of `vms.list` that determine which VMs are on a page. */
export type PageInput = Pick<ListVmsInput, 'cursor' | 'node' | 'selector' | 'state'>;

export type PageUpdate = {
  /** The updated page. It is the same object as before if the message concerns none of its VMs. */
  readonly page: ListVmsOutput;
  /**
   * What may still be out of date, and needs a new request: `rows` if a VM may have entered or left the page, `totals`
   * if only the counts may have changed, and null if the page is current.
   */
  readonly outdated: 'rows' | 'totals' | null;
};

/**
 * Updates the VMs that are on a page. It never adds a row, because only the replica evaluates the search text and knows
 * where the page ends.
 */
export const applyVmsMessage = (page: ListVmsOutput, message: VmsMessage, input: PageInput): PageUpdate => {
  const changed = new Map(message.vms.map((vm) => [vm.name, vm]));
  const deleted = new Set(message.deleted);
  const vms = page.vms.filter(({ name }) => !deleted.has(name)).map((vm) => changed.get(vm.name) ?? vm);
  const hasLostRows = vms.length < page.vms.length;
  const updated = hasLostRows || vms.some((vm, index) => vm !== page.vms[index]) ? { ...page, vms } : page;

  const listed = new Set(page.vms.map(({ name }) => name));
  const belongsOnPage = createPageMatcher(page, input);
  if (message.isReset || hasLostRows || message.vms.some((vm) => belongsOnPage(vm) !== listed.has(vm.name)))
    return { page: updated, outdated: 'rows' };
  return { page: updated, outdated: changed.size + deleted.size > 0 ? 'totals' : null };
};

/** Returns a predicate for the VMs that match the filters and are in the page's range of names. */
const createPageMatcher = ({ nextCursor }: ListVmsOutput, { cursor = '', node, selector, state }: PageInput) => {
  const matchesLabels = compileSelector(selector);
  return (vm: Vm): boolean => {
    const isInRange = vm.name > cursor && (nextCursor === null || vm.name <= nextCursor);
    return isInRange && vm.node === (node ?? vm.node) && vm.state === (state ?? vm.state) && matchesLabels(vm.labels);
  };
};
