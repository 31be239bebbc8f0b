import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import { parseDurationMs } from '@quorate/core/config/duration';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { JoinCheck } from '@quorate/core/join/saga';
import { parseJoinToken } from '@quorate/core/join/token';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { openDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import type { ReplicaPaths } from '../config/paths';
import { resolveHost, toJoinHost } from '../main/host';
import { refuseLocalData } from '../main/local-data';
import { describeJoiner, releaseReservation } from '../modules/cluster/join/join-host';
import {
  type JoinerState,
  loadJoinKey,
  newJoinerState,
  removeJoinerState,
  writeJoinerState,
} from '../modules/cluster/join/joiner-state';
import { runPreflight } from '../modules/cluster/join/preflight';
import { openSession } from '../modules/cluster/join/redeem';
import { planJoinConfig } from './join-config';
import { settleEarlierJoin } from './join-earlier';
import type { JoinOptions, Ticket } from './join-options';
import { readLocalState } from './local-daemon';

const DEFAULT_PATIENCE_MS = 30_000;

export type JoinPlan = {
  readonly configPath: string;
  /** The configuration file as it will be. */
  readonly configText: string;
  /** The one that is there now; null when there is none. */
  readonly formerText: string | null;
  readonly paths: ReplicaPaths;
  readonly ticket: Ticket;
  /** Where the daemon will find the token. */
  readonly tokenPath: string;
  readonly state: JoinerState;
  /** True when an earlier run got past the checks: there is nothing to check again. */
  readonly resumes: boolean;
  readonly isDaemonRunning: boolean;
  /** Lines that the running daemon had reported before. */
  readonly formerLogLines: number;
  readonly check: () => Promise<readonly JoinCheck[]>;
  /** Forgets a join that was only looked at, here and in the cluster. */
  readonly abandon: () => Promise<void>;
};

/** Gathers everything a join needs, and refuses what cannot work, before anything is asked of the cluster. */
export const prepareJoin = async (
  options: JoinOptions,
  given: Omit<Ticket, 'token'> & { token: string | null },
  say: (line: string) => void,
): Promise<JoinPlan> => {
  const written = await planJoinConfig(options, given);
  const { config, paths, name, caFingerprint, tokenPath } = written;
  const local = await readLocalState(paths.adminSocket);
  const found = await settleEarlierJoin({
    paths,
    isDaemonRunning: local !== null,
    wanted: { name, caFingerprint, urls: given.urls },
    // A look changes nothing, not even when it is forced.
    force: options.force === true && options.checkOnly !== true,
    say,
  });
  const resumes = found !== null && found.phase !== 'requested';
  if (!resumes) await refuseLocalData(paths, options);
  // An earlier run of the same command has moved the file that is named to where the daemon finds it.
  const wasMoved = given.tokenFile !== null && (await readFileIfExists(given.tokenFile)) === null;
  const kept = given.token === null && (resumes || wasMoved) ? await readFileIfExists(tokenPath) : null;
  const token = kept === null ? await readGivenToken(given) : kept.trim();
  const state = found !== null && found.name === name ? found : newJoinerState(name, true);
  const ticket: Ticket = { urls: given.urls, caFingerprint, token, tokenFile: given.tokenFile };
  return {
    configPath: written.configPath,
    configText: written.configText,
    formerText: written.formerText,
    paths,
    ticket,
    tokenPath,
    state,
    resumes,
    isDaemonRunning: local !== null,
    formerLogLines: local?.log.length ?? 0,
    check: () =>
      checkJoin({
        config,
        paths,
        state,
        ticket,
        isDaemonRunning: local !== null,
        patienceMs: parseDurationMs(options.timeout ?? '') ?? DEFAULT_PATIENCE_MS,
      }),
    abandon: async () => {
      // A sidecar that was there before belongs to a join that was asked for: it stays.
      if (found !== null) return;
      await releaseReservation(
        { clock: systemClock },
        { dataDir: paths.dataDir, request: { urls: given.urls, caFingerprint, token: { text: token } } },
      );
      await removeJoinerState(paths.dataDir);
    },
  };
};

/** The token that was given inline or in a file; a mistyped one is found here already. Throws JOIN_TOKEN_INVALID. */
const readGivenToken = async (given: {
  readonly token: string | null;
  readonly tokenFile: string | null;
}): Promise<string> => {
  const text = given.token ?? (await readTokenFile(given.tokenFile ?? ''));
  const parsed = parseJoinToken(text);
  if (parsed.ok) return parsed.plaintext;
  throw new AppError('JOIN_TOKEN_INVALID', {
    message:
      parsed.reason === 'mistyped'
        ? 'the join token has an invalid checksum and may be mistyped'
        : 'invalid join token: expected a value that starts with qrt_join_',
    hint: 'Copy the complete token again, or create a new one with "quorate cluster join-token create".',
  });
};

const readTokenFile = async (file: string): Promise<string> => {
  try {
    return await readFile(file, 'utf8');
  } catch (error) {
    throw new AppError('JOIN_TOKEN_INVALID', { message: `cannot read the token file ${file}`, cause: error });
  }
};

type JoinCheckInput = {
  readonly config: Config;
  readonly paths: ReplicaPaths;
  readonly state: JoinerState;
  readonly ticket: Ticket;
  readonly isDaemonRunning: boolean;
  /** How long the cluster may take to answer at all. */
  readonly patienceMs: number;
};

/** Beyond the wait for an answer: all checks together take a few seconds. */
const CHECKS_MS = 60_000;

/** Runs the preflight of both sides from this command, before anything is changed. Throws what the cluster refuses outright with. */
const checkJoin = async (input: JoinCheckInput): Promise<readonly JoinCheck[]> => {
  const { config, paths, state, ticket, patienceMs } = input;
  await openDataDir(paths.dataDir);
  await writeJoinerState(paths.dataDir, { ...state, replaceLocalData: true });
  const signal = AbortSignal.timeout(patienceMs + CHECKS_MS);
  // Every attempt to reach the cluster listens to it for as long as its own time limit; a warning about that helps nobody at a terminal.
  setMaxListeners(0, signal);
  const resolved = await resolveHost(config, { paths, searchPath: readEnvironment().PATH ?? '', peers: [] }, signal);
  const host = toJoinHost(config, paths, resolved);
  const session = await openSession({ clock: systemClock }, { ...ticket, patienceMs }, signal);
  try {
    const joiner = describeJoiner(host, state, await loadJoinKey(paths.dataDir, session.caCertPem));
    return (
      await runPreflight(
        { clock: systemClock },
        { session, ticket, joiner, host, isDaemonRunning: input.isDaemonRunning },
        signal,
      )
    ).checks;
  } finally {
    session.client.close();
  }
};
