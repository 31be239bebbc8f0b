import type { Action } from '../steps/actions';
import { step, type Wording } from '../steps/advice';

/** Joins up to `limit` items with commas, and summarizes the rest as "and N more". */
export const formatList = (texts: readonly string[], limit = 5): string =>
  texts.length > limit ? `${texts.slice(0, limit).join(', ')} and ${texts.length - limit} more` : texts.join(', ');

const MAX_NAMED = 5;
/** A reason can come from a node, and notifications have size limits. */
const MAX_REASON_LENGTH = 300;

/** Describes the first few items, and counts the rest. */
export const describeFirst = <T>(items: readonly T[], describe: (item: T) => string): string => {
  const named = items.slice(0, MAX_NAMED).map(describe).join('; ');
  return items.length > MAX_NAMED ? `${named}; and ${items.length - MAX_NAMED} more` : named;
};

export const shorten = (reason: string): string =>
  reason.length > MAX_REASON_LENGTH ? `${reason.slice(0, MAX_REASON_LENGTH)}…` : reason;

/** Returns a subject with its verb, such as "VM web has" or "3 VMs have". */
export const countVms = (items: readonly { readonly vm: string }[], singular: string, plural = singular): string =>
  items.length === 1 ? `VM ${items[0]?.vm} ${singular}` : `${items.length} VMs ${plural}`;

/** Returns a step for the only VM, or with a placeholder if there are several VMs. */
export const stepForVms = (action: Action, items: readonly { readonly vm: string }[], rest = ''): Wording =>
  items.length === 1 ? step(action, items[0]?.vm, rest) : step(action, null, `NAME ${rest}`.trim());
