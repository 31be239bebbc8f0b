/**
 * Converts the rule `spread` between the names that users see and the IDs that a spec stores. A request can name a VM
 * that does not exist yet, so a spec can also contain a full name. See "Rename and move" in DESIGN.md.
 */

import { resolveReference } from '@quorate/core/resources/references';
import { VmIdSchema, type VmSpec } from '@quorate/core/vms/vm';
import type { VmsStore } from '../../resources/definitions/vm';

type Vms = Pick<VmsStore['cache'], 'find' | 'get'>;

/** Returns the entry for a VM that a request names. Throws `NOT_FOUND` if the name is in another project. */
export const toSpreadEntry = (name: string, project: string, vms: Vms): string => {
  const fullName = resolveReference(name, project);
  return vms.get(fullName)?.value.spec.id ?? fullName;
};

/** Returns the current names of the VMs in the rule, without those that were deleted or moved, or undefined for none. */
export const describeSpread = ({ placement, project }: VmSpec, vms: Vms): string[] | undefined => {
  const names = (placement?.spread ?? []).flatMap((entry) => {
    if (!VmIdSchema.safeParse(entry).success) return [entry];
    return vms.find('id', entry).flatMap(({ name, value }) => (value.spec.project === project ? [name] : []));
  });
  return names.length > 0 ? names : undefined;
};
