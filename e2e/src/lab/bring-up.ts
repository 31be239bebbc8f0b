/**
 * Brings the lab (the local cluster of `npm start`) from the state of its last run to the requested number of voters.
 * Existing members start together, interrupted joins are resumed, and the remaining replicas join normally.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createAdministrator } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { writeLabCommand } from './lab-command';
import { hasMemberData } from './lab-state';
import type { Progress } from './progress';
import { watchJoin } from './watch-join';

export type BringUpContext = { readonly cluster: Cluster; readonly progress: Progress };

/** A join that takes longer has a problem, which the joining replica's log explains. */
const JOIN_TIMEOUT_MS = 120_000;
const READY_TIMEOUT_MS = 60_000;

/** Starts or joins all replicas, creates the administrator, and waits until every replica is a voter. */
export const bringUp = async (lab: BringUpContext): Promise<void> => {
  const { cluster, progress } = lab;
  const serving = await resume(lab);
  await createAdministrator(cluster.replica(0));
  writeLabCommand(cluster);
  // Join all replicas concurrently, so that one is checked and started while another is admitted. With etcd 3.6 or
  // later, no replica has to wait for the cluster to settle.
  const joiners = cluster.replicas.filter((replica) => !serving.includes(replica));
  await Promise.all(joiners.map(async (joiner) => (await continueJoin(lab, joiner)) || join(lab, joiner)));
  const names = cluster.replicas.map((replica) => replica.name);
  await cluster.waitVoters(cluster.replica(0), names, READY_TIMEOUT_MS);
  progress.step('', names.length === 1 ? 'the voter is reachable' : `all ${names.length} voters are reachable`);
};

/**
 * Starts the first replica and all others that have member data. They start together because they need each other for
 * quorum. Returns the replicas that became ready.
 */
const resume = async ({ cluster, progress }: BringUpContext): Promise<readonly Replica[]> => {
  const [first, ...others] = cluster.replicas;
  if (!first) return [];
  const members = [first, ...others.filter((replica) => hasMemberData(replica.dir))];
  for (const replica of members) {
    replica.ensureConfig();
    progress.step(replica.name, hasMemberData(replica.dir) ? 'starting with existing data' : 'creating a new cluster');
    replica.start();
  }
  const ready = members.map(async (replica) => {
    await replica.waitReady({ timeoutMs: READY_TIMEOUT_MS });
    progress.step(replica.name, 'ready, voter');
    return replica;
  });
  const [firstReady, ...othersReady] = await Promise.allSettled(ready);
  if (firstReady?.status === 'rejected') throw firstReady.reason;
  return [first, ...othersReady.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))];
};

/**
 * Resumes a join that was interrupted after the join command but before etcd wrote data. The daemon continues the join
 * when it starts. Returns false if there is no such join or if it fails.
 */
const continueJoin = async ({ cluster, progress }: BringUpContext, joiner: Replica): Promise<boolean> => {
  if (hasMemberData(joiner.dir) || !isConfiguredToJoin(joiner)) return false;
  progress.step(joiner.name, 'resuming an interrupted join');
  joiner.start();
  try {
    await watchJoin(cluster, joiner, {
      via: cluster.replica(0),
      log: (text) => progress.step(joiner.name, text),
      timeoutMs: JOIN_TIMEOUT_MS,
    });
    return true;
  } catch {
    return false;
  }
};

const isConfiguredToJoin = (replica: Replica): boolean =>
  existsSync(replica.configFile) && /^\s+mode: "?join/m.test(readFileSync(replica.configFile, 'utf8'));

const join = async ({ cluster, progress }: BringUpContext, joiner: Replica): Promise<void> => {
  const via = cluster.replica(0);
  const hasData = hasMemberData(joiner.dir);
  if (hasData || isConfiguredToJoin(joiner))
    progress.warn(
      joiner.name,
      'cannot start with its existing data; moving the data to the set-aside directory and rejoining',
    );
  await joiner.stop();
  const joinToken = await cluster.createJoinToken(via, { name: joiner.name });
  progress.step(joiner.name, 'join token created, running preflight checks');
  const onStdout = lineByLine((line) => printFailedCheck(line, (text) => progress.step(joiner.name, text)));
  const command = await cluster.join(joiner, {
    via,
    joinToken,
    onStdout,
    extraArgs: hasData ? ['--force'] : [],
  });
  expectSuccess(`quorated join for ${joiner.name}`, command);
  progress.step(joiner.name, `${command.stdout.match(/^pass /gm)?.length ?? 0} preflight checks passed`);
  joiner.start();
  await watchJoin(cluster, joiner, {
    via,
    log: (text) => progress.step(joiner.name, text),
    timeoutMs: JOIN_TIMEOUT_MS,
  });
};

/** Prints only the preflight warnings and failures, and the indented fixes below them. */
const printFailedCheck = (line: string, log: (text: string) => void): void => {
  if (/^(warn|fail) |^ +fix: /.test(line)) log(line);
};

const lineByLine = (onLine: (line: string) => void): ((text: string) => void) => {
  let rest = '';
  return (text) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) if (line.trim() !== '') onLine(line.trimEnd());
  };
};
