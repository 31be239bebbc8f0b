/** Compares an unchanged `quorate apply` with `quorate vm list`. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { interleave } from '../bench/interleaved';
import { median } from '../bench/stats';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv, executable } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import type { Fleet } from './fleet';

export const MANIFEST_FLEET = { nodes: 20, vmsPerNode: 50 };
export const MANIFEST_ROUNDS = 9;

export type ManifestResult = {
  /** The median wall-clock time of each command. `startup` sends no request. */
  readonly medianMs: Readonly<Record<'list' | 'apply' | 'applyAndWait' | 'startup', number>>;
  /** The etcd keys of the records that were created, written or deleted. */
  readonly writtenKeys: readonly string[];
};

/** Exports the fleet's VMs, and times the built CLI. Throws if a command does not cover every VM. */
export const measureManifests = async ({ cluster }: Fleet): Promise<ManifestResult> => {
  const replica = cluster.replica(0);
  const env = childEnv({ QUORATE_ENDPOINTS: replica.publicUrl, QUORATE_TOKEN: cluster.adminToken() });
  const run = async (command: readonly string[]) =>
    expectSuccess(command.join(' '), await runCommand(command, { env }));
  const quorate = (args: readonly string[]) => run([process.execPath, executable('quorate'), ...args]);
  const vmCount = MANIFEST_FLEET.nodes * MANIFEST_FLEET.vmsPerNode;
  const readRevisions = async (): Promise<string[]> => {
    const query = ['get', '--prefix', '--keys-only', '--write-out=json', '/'];
    const { kvs } = JSON.parse((await run(['etcdctl', ...etcdctlFlags(replica), ...query])).stdout);
    const revisions = (kvs as { key: string; mod_revision: number }[])
      .map((entry) => `${atob(entry.key)} ${entry.mod_revision}`)
      .filter((entry) => entry.includes('/compute/'))
      // Nodes report statuses and renew leases independently of any request.
      .filter((entry) => !/\/compute\/(status|claims|node-leases|nodes-alive)\//.test(entry));
    if (revisions.length < vmCount) throw new Error(`etcd returned only ${revisions.length} records`);
    return revisions;
  };

  const file = path.join(cluster.dir, 'vms.yaml');
  writeFileSync(file, (await quorate(['export', 'vm'])).stdout);
  const isUnchanged = (output: string) => output === `No changes to ${vmCount} resources.\n`;
  const defineCommand = (args: string[], isComplete: (output: string) => boolean) => ({
    args,
    isComplete,
    timesMs: [] as number[],
  });
  const list = defineCommand(
    ['vm', 'list', '--all'],
    (output) => output.match(/^(vm-\d+|model) /gm)?.length === vmCount,
  );
  const apply = defineCommand(['apply', '-f', file], isUnchanged);
  const applyAndWait = defineCommand(['apply', '-f', file, '--wait'], isUnchanged);
  const startup = defineCommand(['--version'], (output) => output !== '');

  const before = await readRevisions();
  for (const { args, isComplete, timesMs } of interleave([list, apply, applyAndWait, startup], MANIFEST_ROUNDS)) {
    const { stdout, durationMs } = await quorate(args);
    if (!isComplete(stdout))
      throw new Error(`unexpected output of quorate ${args.join(' ')}: ${stdout.slice(0, 1_000)}`);
    timesMs.push(durationMs);
  }
  const after = await readRevisions();
  const changed = [...before, ...after].filter((entry) => before.includes(entry) !== after.includes(entry));
  return {
    medianMs: {
      list: median(list.timesMs),
      apply: median(apply.timesMs),
      applyAndWait: median(applyAndWait.timesMs),
      startup: median(startup.timesMs),
    },
    writtenKeys: [...new Set(changed.map((entry) => entry.replace(/ \d+$/, '')))],
  };
};
