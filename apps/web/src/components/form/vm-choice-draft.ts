/** Converts between the selector of a backup policy or a security group and the values of `VmChoiceFields`. */
import { getMembershipLabel, hasPickedVms, type MembershipKind } from '@quorate/core/resources/membership';

type Mode = 'picked' | 'all' | 'selector';
export type VmChoiceDraft = { name: string; vmMode: Mode; spec: { selector: string } };

/** Returns the mode of a resource. The VMs of a new resource are ticked. */
export const getVmMode = (kind: MembershipKind, resource: Parameters<typeof hasPickedVms>[1] | null): Mode => {
  if (resource === null || hasPickedVms(kind, resource)) return 'picked';
  return resource.spec.selector.trim() === '' ? 'all' : 'selector';
};

export const toSelector = (kind: MembershipKind, { name, vmMode, spec }: VmChoiceDraft): string =>
  ({ picked: getMembershipLabel(kind, name), all: '', selector: spec.selector.trim() })[vmMode];

/** The API applies an empty selector to all VMs, which must not happen because a user forgot the field. */
export const checkVmChoice = ({ vmMode, spec }: VmChoiceDraft) => ({
  'spec.selector': vmMode === 'selector' && spec.selector.trim() === '' ? 'Enter a selector.' : null,
});
