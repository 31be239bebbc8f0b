/**
 * What works only once every replica has it. Replicas of two versions work side by side during an upgrade: what an older one cannot follow stays off until
 * the last of them has been upgraded, and then turns on by itself.
 */
import type { Member } from '../cluster/member';
import { inNaturalOrder } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';

/** The version of Quorate that brought each. */
export const features = {
  /** Secrets in payloads of jobs are sealed: an older replica would run the job without them. */
  'sealed-payloads': '0.2.1',
  /** Digits of the file in the names of snapshots: an older replica takes such a file for a foreign one, and pulls it again and again. */
  'snapshot-digits': '0.2.1',
  /** Witnesses, a preferred leader, maintenance: an older replica would lead and take jobs all the same. */
  duties: '0.2.3',
  /** Alerts: an older replica would be taken for the one that speaks, and say nothing. */
  alerts: '0.2.3',
  /** Keys and values: an older replica would say of each that it is not found, and cannot read an API token with their scope. */
  kv: '0.2.4',
  /** Files: an older replica would keep no copy, and cannot read an API token with their scope. */
  files: '0.2.5',
  /** Standbys: an older replica would promote them, and its etcd takes one learner only. */
  standbys: '0.2.5',
  /** A root with issuing CAs below it: an older replica knows nobody whose certificate the root did not sign itself. */
  'issuing-cas': '0.2.5',
  /** Passkeys: an older replica cannot read a session that began with one, and would leave them in place when it resets a password. */
  passkeys: '0.2.5',
  /** The continuous copy: an older replica would never take it over, and would turn it off with its next change of the policy. */
  'continuous-copy': '0.2.5',
  /** A restore raises revisions beyond those that were reached: an older replica would make other data of the same snapshot. */
  'rising-revisions': '0.2.5',
  /** Nodes and machines: an older replica would fail their jobs, and cannot read an API token with their scope. */
  machines: '0.3.0',
  /** Jobs in pages: an older replica would not find them, and cancel those that come after them. */
  'job-pages': '0.3.0',
  /** Two hosts join at once: an older replica would free the admission when the first is done, and give a vote to one that died while it waited. */
  'joins-in-company': '0.3.1',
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
export const without = <M extends { readonly version: string | null }>(feature: Feature, members: readonly M[]): readonly M[] =>
  members.filter(({ version }) => version === null || inNaturalOrder(version, features[feature]) < 0);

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
