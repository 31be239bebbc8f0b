/** Applies the messages of `vms.watch` to the one page of VMs that the list displays. */
import type { ResourceChanges } from '@quorate/core/api/resources';
import type { ListVmsInput, ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { getFullName } from '../../lib/resources';

/** The parameters of `vms.list` that determine which VMs are on a page. */
export type PageInput = Pick<ListVmsInput, 'cursor' | 'node' | 'selector' | 'sort' | 'state'>;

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
export const applyVmsMessage = (page: ListVmsOutput, message: ResourceChanges<Vm>, input: PageInput): PageUpdate => {
  const changed = new Map(message.changed.map((vm) => [getFullName(vm), vm]));
  const deleted = new Set(message.deleted);
  const items = page.items
    .filter((vm) => !deleted.has(getFullName(vm)))
    .map((vm) => changed.get(getFullName(vm)) ?? vm);
  const hasLostRows = items.length < page.items.length;
  const updated = hasLostRows || items.some((vm, index) => vm !== page.items[index]) ? { ...page, items } : page;

  // The replica decides the order, in which any change can move a VM.
  if (input.sort !== undefined)
    return { page: updated, outdated: message.isReset || changed.size + deleted.size > 0 ? 'rows' : null };
  const listed = new Set(page.items.map(getFullName));
  const belongsOnPage = createPageMatcher(page, input);
  if (message.isReset || hasLostRows || message.changed.some((vm) => belongsOnPage(vm) !== listed.has(getFullName(vm))))
    return { page: updated, outdated: 'rows' };
  return { page: updated, outdated: changed.size + deleted.size > 0 ? 'totals' : null };
};

/** Returns a predicate for the VMs that match the filters and are in the page's range of names. */
const createPageMatcher = ({ nextCursor }: ListVmsOutput, { cursor = '', node, selector, state }: PageInput) => {
  const matchesLabels = compileSelector(selector);
  return ({ metadata: { fullName, labels }, status }: Vm): boolean => {
    const isInRange = fullName > cursor && (nextCursor === null || fullName <= nextCursor);
    const matchesStatus = status.node === (node ?? status.node) && status.state === (state ?? status.state);
    return isInRange && matchesStatus && matchesLabels(labels);
  };
};
