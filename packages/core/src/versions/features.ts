/**
 * What works only once every replica has it. Replicas of two versions work side by side during an upgrade: what an older one cannot follow stays off until
 * the last of them has been upgraded, and then turns on by itself.
 */
import type { Member } from '../cluster/member';
import { inNaturalOrder } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';

/** The version of Quorate that brought each. */
export const features = {
  /** VM backups include the cloud-init seed: an older replica would restore the seed as a second disk. */
  'seed-in-vm-backups': '0.4.0',
  /** Allow and deny rules of networks: an older replica would not send them to nodes, and would keep them when it deletes a network. */
  'network-rules': '0.4.0',
  /** Fencing tokens include an offset: an older replica would issue tokens without it, and nodes would refuse them. */
  'fence-offset': '0.4.0',
  /** Scans for VM backups: an older replica would trust a forged manifest, restore it and count it for retention. */
  'authenticated-vm-backups': '0.4.0',
  /** Reboot jobs: an older replica has no handler for them and cannot read their event. */
  'vm-reboot': '0.4.0',
  /** Cordoned nodes: an older replica would still place VMs on them. */
  'node-cordon': '0.4.0',
  /** The health check RUNTIME_END_OF_LIFE: an older replica cannot read a status or an alert that has this code. */
  'runtime-health-check': '0.4.0',
} as const satisfies Record<string, string>;
export type Feature = keyof typeof features;

/** The replicas that keep it off; a version that is not known counts as too old. Empty: it is on. */
export const without = <M extends { readonly version: string | null }>(
  feature: Feature,
  members: readonly M[],
): readonly M[] => members.filter(({ version }) => version === null || inNaturalOrder(version, features[feature]) < 0);

/**
 * For what people ask for. One that is away, and whose version nobody knows, does not count: it may be the very reason for the wish.
 *
 * @throws AppError CONFLICT, naming who keeps it off.
 */
export const requireFeature = (feature: Feature, members: readonly Pick<Member, 'name' | 'quorateVersion'>[]): void => {
  const known = members.flatMap(({ name, quorateVersion: version }) => (version === null ? [] : [{ name, version }]));
  const old = without(feature, known).map(({ name, version }) => `${name} runs ${version}`);
  if (old.length === 0) return;
  throw new AppError('CONFLICT', {
    message: `this feature requires Quorate ${features[feature]} on every replica, but ${old.join(', ')}`,
    hint: 'Upgrade the cluster first. Start with "quorate upgrade plan".',
  });
};
