/**
 * Brings the lab (the local cluster of `npm start`) from the state of its last run to the requested number of hosts.
 * Existing members start together, interrupted joins are resumed, and the remaining replicas join normally.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createAdministrator } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { writeLabCommands } from './lab-command';
import { hasMemberData } from './lab-state';
import { runStep, type StepContext, StepError } from './steps';
import { watchJoin } from './watch-join';

export type BringUpContext = Omit<StepContext, 'cluster'> & { readonly cluster: Cluster };

/** How long one attempt waits for a replica, after which the lab says that it is still waiting. */
const ATTEMPT_MS = 30_000;
const JOIN_COMMAND_TIMEOUT_MS = 300_000;
export const REMEDY =
  'The logs give the cause. If the computer is busy, close other programs and start the lab again, which continues where it stopped. --fresh starts over.';

/** Starts or joins all replicas, creates the administrator, and waits until every replica is a ready member. */
export const bringUp = async (lab: BringUpContext): Promise<void> => {
  const { cluster, progress } = lab;
  const first = cluster.replica(0);
  const step = <T>(action: string, attempt: () => Promise<T>) =>
    runStep(lab, { subject: first.name, action, remedy: REMEDY }, attempt);
  // The members need each other for a quorum, so they start together.
  const resumed = cluster.replicas.filter((replica) => replica === first || hasMemberData(replica.dir));
  for (const replica of resumed) {
    replica.ensureConfig();
    progress.step(replica.name, hasMemberData(replica.dir) ? 'starting with existing data' : 'creating a new cluster');
    replica.start();
  }
  await waitUntilReady(lab, first, resumed);
  await step('create the administrator', () => createAdministrator(first));
  writeLabCommands(cluster);

  const { members } = await step('list the members', () => cluster.members(first));
  const resumeOrJoin = async (replica: Replica): Promise<void> => {
    const isMember = resumed.includes(replica) && members.some(({ name }) => name === replica.name);
    if (!(isMember && (await canResume(lab, replica)))) await join(lab, replica);
  };
  // Join all replicas concurrently, so that one is checked and started while another is admitted.
  await Promise.all(cluster.replicas.slice(1).map(resumeOrJoin));
  const voters = await step('reach all hosts', () => countVoters(cluster));
  progress.step('', voters === 1 ? 'the voter is reachable' : `all ${voters} voters are reachable`);
};

/** Restarts each of `needed` that exits. */
const waitUntilReady = async (lab: BringUpContext, replica: Replica, needed = [replica]): Promise<void> => {
  await runStep(lab, { subject: replica.name, action: 'start', remedy: REMEDY }, () => {
    for (const member of needed) if (!member.isRunning()) member.start();
    return replica.waitReady({ timeoutMs: ATTEMPT_MS });
  });
  lab.progress.step(replica.name, 'ready');
};

const canResume = (lab: BringUpContext, replica: Replica): Promise<boolean> =>
  waitUntilReady(lab, replica).then(
    () => true,
    (error: unknown) => (error instanceof StepError ? false : Promise.reject(error)),
  );

/** Throws unless all of the lab's hosts are ready. A user can have made one a standby, or can have added the spare. */
const countVoters = async (cluster: Cluster): Promise<number> => {
  const ready = (await cluster.members(cluster.replica(0))).members.filter(({ phase }) => phase === 'ready');
  const missing = cluster.replicas.filter((replica) => !ready.some(({ name }) => name === replica.name));
  if (missing.length > 0) throw new Error(`not ready: ${missing.map(({ name }) => name).join(', ')}`);
  return ready.filter(({ role }) => role === 'voter').length;
};

const isConfiguredToJoin = (replica: Replica): boolean =>
  existsSync(replica.configFile) && /^\s+mode: "?join/m.test(readFileSync(replica.configFile, 'utf8'));

/** A daemon continues an interrupted join when it starts. If it exits again, the join begins again with a new token. */
const join = async (lab: BringUpContext, joiner: Replica): Promise<void> => {
  const log = (text: string) => lab.progress.step(joiner.name, text);
  await joiner.stop();
  let startsLeft = !hasMemberData(joiner.dir) && isConfiguredToJoin(joiner) ? 1 : 0;
  await runStep(lab, { subject: joiner.name, action: 'join the cluster', remedy: REMEDY }, async () => {
    if (!joiner.isRunning()) {
      if (startsLeft > 0) log('resuming an interrupted join');
      else startsLeft = await prepareJoin(lab, joiner).then(() => 2);
      lab.signal?.throwIfAborted();
      startsLeft -= 1;
      joiner.start();
    }
    await watchJoin(lab.cluster, joiner, { via: lab.cluster.replica(0), log, timeoutMs: ATTEMPT_MS });
  });
};

const prepareJoin = async ({ cluster, progress }: BringUpContext, joiner: Replica): Promise<void> => {
  const via = cluster.replica(0);
  const hasData = hasMemberData(joiner.dir);
  if (hasData)
    progress.warn(
      joiner.name,
      'cannot start with its existing data; moving the data to the set-aside directory and rejoining',
    );
  const joinToken = await cluster.createJoinToken(via, { name: joiner.name });
  progress.step(joiner.name, 'join token created, running preflight checks');
  const onStdout = lineByLine((line) => printFailedCheck(line, (text) => progress.step(joiner.name, text)));
  const extraArgs = hasData ? ['--force'] : [];
  const command = await cluster.join(joiner, {
    via,
    joinToken,
    onStdout,
    extraArgs,
    timeoutMs: JOIN_COMMAND_TIMEOUT_MS,
  });
  expectSuccess('quorated join', command);
  progress.step(joiner.name, `${command.stdout.match(/^pass /gm)?.length ?? 0} preflight checks passed`);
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
