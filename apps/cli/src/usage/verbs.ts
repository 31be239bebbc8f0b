/**
 * Lists the impact of every verb, and the verbs that users know from other tools. `suggest.ts` uses these tables to
 * suggest a command for a mistyped command line.
 */
import type { Command } from 'commander';
import { isLeaf } from './tree';

/**
 * How much harm a command can do, from least to most:
 * - `read-only` changes nothing;
 * - `changes` creates or modifies something, without interrupting a workload;
 * - `interrupts` stops or disturbs a workload in an orderly way;
 * - `forces` stops a guest without warning, so unsaved data is lost;
 * - `destroys` permanently deletes or overwrites stored data.
 */
export const IMPACTS = ['read-only', 'changes', 'interrupts', 'forces', 'destroys'] as const;
export type Impact = (typeof IMPACTS)[number];

/**
 * Every verb must be listed here, and a test checks that. If several nouns have a verb, list it under its highest
 * impact.
 */
const VERBS: Readonly<Record<Impact, string>> = {
  'read-only': `browse check completion debug-bundle diff download events explain export get history list logs show simulate
    status verify wait`,
  changes: `accept acme add adopt attach clone console copy create enable enqueue fetch grant import label login logout mute
    password port-forward prune put rename resize resume retry run scan set ssh start test unset upload use`,
  interrupts: `2fa cancel connect-lan database detach drain ha leader maintenance migrate move pause protect rebalance reboot rejoin
    repair reset-password restart rotate shutdown stop take-over unlink update upgrade`,
  forces: `confirm-off power`,
  destroys: `add-disk apply create-pool delete delete-pool discard rebuild remove remove-disk remove-host replace replace-disk
    restore restore-records revert revoke undo wipe`,
};

const IMPACT_BY_VERB: ReadonlyMap<string, Impact> = new Map(
  IMPACTS.flatMap((impact) => VERBS[impact].split(/\s+/).map((verb) => [verb, impact] as const)),
);

/** Returns the impact of a command, or undefined if its verb is not declared. A noun on its own only prints help. */
export const getImpact = (command: Command): Impact | undefined =>
  isLeaf(command) ? IMPACT_BY_VERB.get(command.name()) : 'read-only';

type Synonyms = {
  /** What users type: the verbs of kubectl, virsh, qm, incus and docker, and other common verbs. */
  readonly typed: readonly string[];
  /** The most that a user who types one of these words can intend. */
  readonly impact: Impact;
  /** The commands to suggest, where they exist. */
  readonly meant: readonly string[];
};

/** Words that users may type, mapped to the Quorate commands that they probably mean. */
export const SYNONYMS: readonly Synonyms[] = [
  {
    typed: ['describe', 'info', 'inspect', 'dominfo', 'view', 'cat', 'status', 'state', 'config'],
    impact: 'read-only',
    meant: ['show', 'get', 'status'],
  },
  { typed: ['show'], impact: 'read-only', meant: ['get', 'status', 'list'] },
  { typed: ['ps'], impact: 'read-only', meant: ['list'] },
  { typed: ['health'], impact: 'read-only', meant: ['status'] },
  { typed: ['log', 'tail'], impact: 'read-only', meant: ['logs'] },
  // terminology-ignore: users may type this word.
  { typed: ['check', 'prove'], impact: 'read-only', meant: ['verify'] },
  { typed: ['snapshot-list', 'listsnapshot'], impact: 'read-only', meant: ['snapshot list'] },
  { typed: ['snapshot-create', 'snapshot-create-as'], impact: 'changes', meant: ['snapshot create'] },
  {
    typed: ['add', 'new', 'make', 'take', 'launch', 'init', 'define', 'import', 'upload', 'run'],
    impact: 'changes',
    meant: ['create'],
  },
  { typed: ['create', 'submit'], impact: 'changes', meant: ['add', 'enqueue', 'put', 'set'] },
  {
    typed: ['edit', 'update', 'modify', 'change', 'patch', 'configure', 'set'],
    impact: 'changes',
    meant: ['set', 'put'],
  },
  { typed: ['grow', 'extend', 'expand', 'blockresize'], impact: 'changes', meant: ['resize'] },
  { typed: ['tag', 'annotate'], impact: 'changes', meant: ['label'] },
  { typed: ['copy', 'cp'], impact: 'changes', meant: ['clone'] },
  { typed: ['boot', 'poweron', 'up'], impact: 'changes', meant: ['start'] },
  { typed: ['attach', 'terminal', 'exec', 'shell'], impact: 'changes', meant: ['console'] },
  { typed: ['unpause', 'unfreeze', 'continue'], impact: 'changes', meant: ['resume'] },
  { typed: ['give'], impact: 'changes', meant: ['upload'] },
  { typed: ['silence'], impact: 'changes', meant: ['mute'] },
  { typed: ['second-factor', 'totp', 'mfa'], impact: 'interrupts', meant: ['2fa'] },
  { typed: ['suspend', 'freeze'], impact: 'interrupts', meant: ['pause'] },
  { typed: ['halt', 'down'], impact: 'interrupts', meant: ['shutdown'] },
  { typed: ['reboot'], impact: 'interrupts', meant: ['restart'] },
  {
    typed: ['evacuate', 'maintenance', 'drain', 'undrain', 'cordon', 'uncordon'],
    impact: 'interrupts',
    meant: ['maintenance', 'drain'],
  },
  { typed: ['reclaim', 'defragment', 'defrag', 'compact'], impact: 'interrupts', meant: ['database'] },
  { typed: ['kill', 'poweroff'], impact: 'forces', meant: ['stop', 'cancel'] },
  { typed: ['reset'], impact: 'forces', meant: ['reboot'] },
  // In virsh "destroy" powers a VM off, and in qm it deletes the VM. Both are offered, the milder one first.
  { typed: ['destroy'], impact: 'destroys', meant: ['stop', 'delete'] },
  { typed: ['remove', 'del', 'undefine', 'purge'], impact: 'destroys', meant: ['delete'] },
  { typed: ['snapshot-revert'], impact: 'destroys', meant: ['snapshot revert'] },
  { typed: ['snapshot-delete', 'delsnapshot'], impact: 'destroys', meant: ['snapshot delete'] },
  {
    // terminology-ignore: users may type these words.
    typed: ['vms', 'machine', 'machines', 'instance', 'instances', 'domain', 'vmi'],
    impact: 'read-only',
    meant: ['vm'],
  },
  { typed: ['server', 'servers'], impact: 'read-only', meant: ['host'] },
  { typed: ['whoami'], impact: 'read-only', meant: ['account show'] },
  { typed: ['firewall', 'sg', 'acl'], impact: 'read-only', meant: ['security-group'] },
  { typed: ['ceph', 'pool', 'pools'], impact: 'read-only', meant: ['storage'] },
  { typed: ['replica', 'replicas'], impact: 'read-only', meant: ['member'] },
  { typed: ['context', 'contexts'], impact: 'read-only', meant: ['config'] },
];
