/**
 * Names the Quorate command for a command of another product, or for one that an earlier release had. These are hints
 * and not aliases, so the typed command still fails.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { JOB_ID_PATTERN } from '@quorate/core/jobs/job-id-schema';
import type { Command } from 'commander';
import { descend } from './tree';

/** The typed words in lowercase, with commas between alternatives, the command to run, and further advice. */
type Replacement = readonly [typed: string, command: string, advice?: string];

const FIND_TASK = 'Run "quorate task list" to find the task.';
const IMPORT_FIRST = 'Upload a backup file first with "quorate cluster backup import FILE".';

/** A command that only moved below another noun is not listed, because `suggest.ts` finds it. */
export const REPLACEMENTS: readonly Replacement[] = [
  // OpenZiti and Digital Rebar. "cluster" also stands for their prefixes (see `PREFIXES`).
  [
    'cluster add, cluster enroll, cluster member add',
    'quorate host add',
    'Add --standby for a host that does not vote, or --url for a host that already runs quorated.',
  ],
  ['cluster init', 'quorated init --user NAME'],
  ['cluster list, cluster peers', 'quorate cluster member list'],
  ['cluster remove', 'quorate cluster member remove MEMBER'],
  ['cluster transfer-leadership, cluster leader transfer', 'quorate cluster leader --transfer'],
  ['cluster restore-from-db', 'quorate cluster restore apply BACKUP', IMPORT_FIRST],
  ['cluster active', 'quorate cluster status --virtual-ip'],
  ['cluster dump', 'quorate cluster status --json'],
  ['cluster id, cluster state', 'quorate cluster status'],
  ['ha leader, system ha leader, cluster ha leader, cluster leader show', 'quorate cluster leader'],
  ['cluster failoversafe, cluster failover-safe', 'quorate cluster check --failover'],
  [
    'system active, cluster passive',
    'quorate cluster member drain MEMBER',
    'Name the replica that holds the virtual IP. Another replica then takes the address.',
  ],
  ['users token', 'quorate token create NAME --role viewer'],

  // orchestrator
  ['cluster leader-check', 'quorate cluster leader', 'A load balancer can use /api/leader-check.'],
  ['cluster raft-health', 'quorate cluster status', 'A load balancer can use /api/raft-health.'],
  ['cluster begin-downtime', 'quorate cluster member drain MEMBER'],
  ['cluster register-candidate', 'quorate cluster member set MEMBER --leadership preferred'],

  // Quorate 0.5.0: the control plane
  ['cluster member actions', 'quorate cluster member list --actions MEMBER'],
  ['cluster member uncordon', 'quorate cluster member drain --end MEMBER'],
  ['cluster member promote', 'quorate cluster member set --voter MEMBER'],
  ['cluster member demote', 'quorate cluster member set --standby MEMBER'],
  ['cluster rejoin list', 'quorate cluster member rejoin'],
  ['cluster rejoin approve', 'quorate cluster member rejoin --approve NAME'],
  ['cluster rejoin deny', 'quorate cluster member rejoin --deny NAME'],
  ['cluster reboot-safe', 'quorate cluster check --reboot'],
  ['cluster defrag', 'quorate cluster database --defrag'],
  ['ha status', 'quorate cluster ha'],
  ['ha suspend', 'quorate cluster ha --suspend'],
  ['ha resume', 'quorate cluster ha --resume'],
  ['ha confirm-off', 'quorate host confirm-off HOST'],
  ['upgrade start, host upgrade', 'quorate cluster upgrade'],
  ['upgrade plan', 'quorate cluster upgrade --dry-run'],
  ['upgrade upload', 'quorate cluster upgrade', 'It uses apt, or a release that root has installed on the hosts.'],
  ['upgrade status, host status, host replacement list, ca rotate status, cluster-key status', 'quorate task list'],
  ['host replacement show', 'quorate task show TASK', FIND_TASK],
  ['upgrade resume, host resume, ca rotate resume', 'quorate task resume TASK', FIND_TASK],
  ['upgrade pause, host cancel, host replacement cancel, ca rotate abort', 'quorate task cancel TASK', FIND_TASK],
  ['settings show', 'quorate settings list --local'],
  ['certificate acme show', 'quorate cluster certificate show --acme'],
  ['certificate acme set', 'quorate cluster certificate acme'],
  ['certificate acme renew', 'quorate cluster certificate acme --renew'],
  ['certificate acme delete', 'quorate cluster certificate delete --acme'],
  ['ca bundle', 'quorate cluster certificate show --ca'],
  ['ca rotate', 'quorate cluster rotate --ca'],
  ['cluster-key rotate', 'quorate cluster rotate --key'],
  ['debug bundle', 'quorate cluster debug-bundle'],

  // Quorate 0.5.0: cluster backups
  ['backup status', 'quorate cluster backup status', 'For VMs, run "quorate backup list --by-vm".'],
  ['backup policy reset', 'quorate cluster backup policy set --reset'],
  ['backup browse', 'quorate cluster backup browse BACKUP'],
  ['backup diff', 'quorate cluster backup diff BACKUP'],
  ['backup find', 'quorate cluster backup browse --find BACKUP RECORD'],
  ['backup restore-records', 'quorate cluster backup restore-records BACKUP'],
  ['backup undo-records', 'quorate cluster backup restore-records --undo'],
  ['backup download', 'quorate cluster backup download BACKUP'],
  ['backup fetch', 'quorate cluster backup import --from-object-store BACKUP'],
  ['backup import', 'quorate cluster backup import FILE'],
  ['backup deleted', 'quorate cluster backup list --deleted'],
  [
    'backup undelete',
    'quorate cluster backup delete --undo BACKUP',
    'For a VM, run "quorate backup delete --undo ID".',
  ],
  ['restore plan', 'quorate cluster restore apply --dry-run BACKUP'],
  ['restore apply', 'quorate cluster restore apply BACKUP'],
  ['restore status', 'quorate cluster restore status'],
  ['restore changes', 'quorate cluster restore status --changes'],
  ['restore accept', 'quorate cluster restore accept'],
  ['restore undo', 'quorate cluster restore undo ID', 'For a VM, run "quorate restore --undo VM".'],
  ['restore abort', 'quorate cluster restore undo --abort ID'],
  ['recover report', 'quorate cluster recover status --report'],
  ['recover plan', 'quorate cluster recover apply --dry-run'],
  ['recover undo', 'quorate cluster recover status', 'A quorum recovery cannot be undone.'],

  // Quorate 0.5.0: VMs and their backups
  ['vm poweroff', 'quorate vm stop --force VM'],
  ['vm reset', 'quorate vm reboot --force VM'],
  ['vm confirm-import', 'quorate vm import --confirm VM'],
  ['vm activity', 'quorate vm show --activity VM'],
  ['vm history', 'quorate vm show --history VM'],
  ['vm explain', 'quorate vm show --placement VM'],
  ['vm unmanaged list', 'quorate vm list --unmanaged'],
  ['vm backup wait', 'quorate vm wait --restore VM'],
  ['vm backup undo', 'quorate restore --undo VM'],
  ['vm backup undelete', 'quorate backup delete --undo ID'],
  ['vm backup status', 'quorate backup list --by-vm'],
  ['vm backup policy label', 'quorate backup policy set POLICY --label KEY=VALUE'],
  ['vm backup policy pause', 'quorate backup policy set --pause POLICY'],
  ['vm backup policy resume', 'quorate backup policy set --resume POLICY'],
  ['vm backup repository export-password', 'quorate backup repository password ID'],
  ['vm backup repository change-password', 'quorate backup repository password --change ID'],
  ['ssh-config', 'quorate ssh --config'],
  ['image label', 'quorate image set IMAGE --label KEY=VALUE'],

  // Quorate 0.5.0: hosts
  ['node show', 'quorate host show HOST'],
  ['node token create', 'quorate host add --vms-only'],
  ['node history', 'quorate host history HOST'],
  ['node top', 'quorate host history --by-vm HOST'],
  ['node label', 'quorate host set HOST --label KEY=VALUE'],
  ['node cordon', 'quorate host set HOST --unschedulable'],
  ['node uncordon', 'quorate host set HOST --schedulable'],
  ['node trust', 'quorate host set HOST --trust'],
  ['node untrust', 'quorate host set HOST --untrust'],
  ['node drain', 'quorate host maintenance --vms-only HOST'],
  ['node delete', 'quorate host remove HOST'],
  ['host check-updates', 'quorate host update --check'],
  ['host updates', 'quorate host update --list HOST'],
  ['host install-updates', 'quorate host update HOST'],
  ['host maintenance start', 'quorate host maintenance HOST'],
  ['host maintenance end', 'quorate host maintenance --end'],
  ['host shutdown', 'quorate cluster shutdown', 'It shuts down all hosts.'],
  ['host replacement finish', 'quorate host replace --finish HOST'],
  ['host network export', 'quorate host network show --export HOST'],
  ['host network confirm', 'quorate host network apply --confirm HOST'],
  ['host network revert', 'quorate host network apply --revert HOST'],
  ['host network connect-lan', 'quorate network connect-lan'],
  ['device grant', 'quorate host device set --grant DEVICE PROJECT'],
  ['device revoke', 'quorate host device set --revoke DEVICE PROJECT'],
  ['device label', 'quorate host device set DEVICE --label KEY=VALUE'],
  ['metrics', 'quorate host history --all'],
  ['debug hosts', 'quorate host list --load'],
  ['debug logs', 'quorate host logs HOST'],

  // Quorate 0.5.0: storage and networks
  ['pool volumes', 'quorate storage show --volumes POOL'],
  ['pool history', 'quorate storage show --history POOL'],
  ['pool label', 'quorate storage set POOL --label KEY=VALUE'],
  ['host disk mount-nfs', 'quorate storage create --nfs POOL SOURCE'],
  ['host disk unmount-nfs', 'quorate storage delete --unmount POOL'],
  ['storage move-vms', 'quorate vm protect VM'],
  ['storage keep-disk', 'quorate storage remove-disk --cancel DISK'],
  ['storage attach', 'quorate storage enable --attach'],
  ['storage release-reserve', 'quorate storage repair --release-reserve'],
  ['storage restore-reserve', 'quorate storage repair --restore-reserve'],
  ['storage acknowledge', 'quorate storage repair --accept-unsupported'],
  ['network topology', 'quorate network show --topology NETWORK'],
  ['network label', 'quorate network set NETWORK --label KEY=VALUE'],
  ['network set-rules', 'quorate network set NETWORK --allow RULE'],
  ['security-group rule add', 'quorate network security-group set --add GROUP'],
  ['security-group rule delete', 'quorate network security-group set --remove GROUP'],
  ['security-group label', 'quorate network security-group set GROUP --label KEY=VALUE'],
  ['load-balancer label', 'quorate network load-balancer set NAME --label KEY=VALUE'],

  // Quorate 0.5.0: everything else
  ['queue pause', 'quorate job queue set --pause QUEUE'],
  ['queue resume', 'quorate job queue set --resume QUEUE'],
  ['queue drain', 'quorate job queue set --drain QUEUE'],
  ['schedule pause', 'quorate job schedule set --pause SCHEDULE'],
  ['schedule resume', 'quorate job schedule set --resume SCHEDULE'],
  ['kv watch', 'quorate kv get --watch KEY'],
  ['alert unmute', 'quorate alert mute --end CHECK'],
  ['project label', 'quorate project set PROJECT --label KEY=VALUE'],
  ['project members', 'quorate project show --members PROJECT'],
  ['user unlock', 'quorate user set --unlock USER'],
  ['ssh-key show', 'quorate account ssh-key list NAME'],
  ['account 2fa enable', 'quorate account 2fa --enable'],
  ['account 2fa disable', 'quorate account 2fa --disable'],
  ['account 2fa recovery-codes', 'quorate account 2fa --recovery-codes'],
  ['resource', 'quorate export KIND', 'Each kind also has its own commands, such as "quorate vm list".'],
  ['diff', 'quorate apply --diff -f FILE'],
  ['schema', 'quorate export --schema'],
  ['inventory', 'quorate export --ansible'],
  ['version', 'quorate --version'],
];

/** The words before a verb in `ziti agent cluster`, `ziti ops cluster`, `drpcli system ha` and `orchestrator -c`. */
const PREFIXES = ['agent', 'ops', 'system', 'ha', 'cluster', '-c'];
/** Without a prefix, these verbs probably refer to VMs. */
const COMMON_VERBS = ['add', 'init', 'list', 'remove', 'state'];

const BY_TYPED_WORDS = new Map(REPLACEMENTS.flatMap((row) => row[0].split(', ').map((typed) => [typed, row] as const)));

/** Returns the row that matches the most words. A match must include a word that is not one of Quorate's commands. */
const findReplacement = (program: Command, typed: readonly string[]): Replacement | undefined => {
  const knownCount = typed.length - descend(program, typed).rest.length;
  const words = typed.map((word) => word.toLowerCase());
  const verbIndex = words.findIndex((word) => !PREFIXES.includes(word));
  const isAboutCluster = verbIndex > 0 || !COMMON_VERBS.includes(words[0] ?? '');
  for (let count = words.length; count > knownCount; count--) {
    const exact = BY_TYPED_WORDS.get(words.slice(0, count).join(' '));
    const belowCluster = BY_TYPED_WORDS.get(['cluster', ...words.slice(verbIndex, count)].join(' '));
    const found = exact ?? (isAboutCluster ? belowCluster : undefined);
    if (found !== undefined) return found;
  }
  return undefined;
};

/**
 * Gives the error of a command line the hint that names the right command, if there is one. The hint repeats no typed
 * argument, because Digital Rebar's `enroll` takes a password.
 *
 * @param program - The program after it has parsed the command line.
 */
export const withReplacementHint = (error: AppError, program: Command): AppError => {
  // A verb can also be taken for an argument, as in "host maintenance end", which finds no such host.
  if (error.code !== 'INVALID_INPUT' && error.code !== 'NOT_FOUND') return error;
  const { code, message, data, cause } = error;
  const withHint = (hint: string): AppError => new AppError(code, { message, hint: hint.trim(), data, cause });
  const words = program.args;
  const [, command, advice = ''] = findReplacement(program, words) ?? [];
  if (command !== undefined) return withHint(`Run "${command}" instead. ${advice}`);
  if (words[0] !== 'restore' || words.some((word) => JOB_ID_PATTERN.test(word))) return error;
  return withHint(`${error.hint} To restore the cluster instead of a VM, run "quorate cluster restore apply BACKUP".`);
};
