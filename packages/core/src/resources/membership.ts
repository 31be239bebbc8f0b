/**
 * Lets users pick the VMs of a backup policy or a security group one by one. The resource then selects one label, such
 * as `backup-policy/nightly`, and each picked VM has that label. The choice thus follows a VM through a rename, a clone
 * and a restore, and a manifest expresses it like any other label.
 */
import type { Labels } from './metadata';
import { getLocalName } from './names';

export type MembershipKind = 'backup-policy' | 'security-group';

/** Returns the label key, which is also the selector. `name` is a local or a full name. */
export const getMembershipLabel = (kind: MembershipKind, name: string): string => `${kind}/${getLocalName(name)}`;

/** Returns true if a resource selects its VMs by its membership label. */
export const hasPickedVms = (
  kind: MembershipKind,
  { metadata, spec }: { readonly metadata: { readonly name: string }; readonly spec: { readonly selector: string } },
): boolean => spec.selector === getMembershipLabel(kind, metadata.name);

export const isMember = (labels: Labels, label: string): boolean => Object.hasOwn(labels, label);

/** Returns the `labels` of a `setMetadata` request that adds a VM or removes it. */
export const toMembershipChange = (label: string, isPicked: boolean) => ({ [label]: isPicked ? 'true' : null });
