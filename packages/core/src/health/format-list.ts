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

/** Returns the VM's name for a command, or a placeholder if there are several VMs. */
export const toVmArgument = (items: readonly { readonly vm: string }[]): string =>
  (items.length === 1 ? items[0]?.vm : undefined) ?? 'NAME';
