// The inputs of `runReplica`. `quorated serve` builds them for the daemon, and tests build them for in-process
// replicas.

import type { Config } from '@quorate/core/config/schema';
import type { AppError } from '@quorate/core/errors/app-error';
import type { RunningRelease } from '@quorate/host/running-release';
import type { Closer } from '@quorate/kit/closer';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { LogTail } from '@quorate/kit/log-tail';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import type { ConfigOrigin } from '../config/config-problem';
import type { ReplicaPaths } from '../config/paths';
import type { PasswordHasher } from '../modules/access/users/password-hash';
import type { RunLog, Stage } from '../modules/cluster/supervisor/run-log';
import type { DeclaredJobKind } from '../modules/jobs/job-kind';
import type { StartRepositoryThread } from '../modules/vm-backups/trusted-hosts/links';
import type { ServiceContext } from '../platform/context';
import type { ApiServices } from '../platform/rpc/services';
import type { ConsoleBanner } from './console-banner';
import type { AgentService } from './replica-agent';

/**
 * The setup secret and the file that contains it. `publicUrl` is this replica's dashboard URL, or null if it is
 * unknown.
 */
export type SetupNotice = { readonly secret: string; readonly file: string; readonly publicUrl: string | null };

/** The programs that the daemon runs in threads and helper processes. */
export type ProgramName = 'history' | 'parser' | 'repository';

/** The configuration and external dependencies of one run of a replica. */
export type RunOptions = {
  readonly config: Config;
  readonly paths: ReplicaPaths;
  readonly logger: Logger;
  /** The most recent log lines. If absent, they are not kept. */
  readonly logTail?: LogTail;
  /** The file that the configuration was read from, or null if there is none. */
  readonly configFile: string | null;
  /** A configuration file that has settings, but was not read because `configFile` has settings too. */
  readonly ignoredConfigFile?: string | null;
  /** The source of each explicitly set configuration key, if known. */
  readonly configSources?: Readonly<Record<string, ConfigOrigin>>;
  /** The value of PATH that is used to find etcd and setpriv. */
  readonly searchPath: string;
  /** The settings from HTTP_PROXY, HTTPS_PROXY and NO_PROXY. */
  readonly proxySettings: ProxySettings;
  /** The directory with the dashboard's static files, or null if there is none. */
  readonly dashboardDir: string | null;
  /** The directory with the CLI and the client package that users can download. The default is none. */
  readonly downloadsDir?: string;
  /** The directory of the running release. Other hosts download their installation from it. */
  readonly programDir: string;
  readonly failpoint: Failpoint;
  /** Starts and stops the process of this host's node agent, according to `node.enabled`. */
  readonly agentService: AgentService;
  /** Returns the text of a program, which is a CommonJS script from the running release. */
  readonly readProgram: (name: ProgramName) => Promise<string>;
  /** Starts the thread in which this replica maintains and serves the repositories of VM backups. */
  readonly startRepositoryThread: StartRepositoryThread;
  /** The release that this process runs. */
  readonly program: RunningRelease;
  /** Called when a join has failed and this host continues with its previous data. */
  readonly onJoinFailed: (error: AppError) => Promise<void>;
  /**
   * True during a join that was requested through this host's API. No local user can repeat the command, so a failure
   * is final even if it occurs before the join has begun.
   */
  readonly isPushed?: boolean;
  /** Called for each startup step. */
  readonly onStep?: (stage: Stage, line: string) => void;
  /**
   * Called once per start while the initial setup is pending and its secret is stored on this host. Print the secret
   * only to a terminal, and never log it.
   */
  readonly onSetupSecret?: (notice: SetupNotice) => void;
  /** Receives all job kinds when the queue starts. The format tests read their payload schemas. */
  readonly onJobKinds?: ((kinds: readonly DeclaredJobKind[]) => void) | undefined;
  /** Receives the services of the API when they start. The tests of the listeners observe their calls. */
  readonly onServices?: ((services: ApiServices) => void) | undefined;
  /** The text above this host's login prompt. It is absent unless systemd runs the replica. */
  readonly banner?: ConsoleBanner | undefined;
  /** The lifetime of an access token. The default is ten minutes, and tests use less. */
  readonly accessTokenMs?: number;
  /** The password hasher. The default takes about 250 ms of CPU time per password, and tests use a cheaper one. */
  readonly hasher?: PasswordHasher;
  /**
   * How long quorum must have been lost before a quorum recovery is allowed. The default is 20 s, and tests use less.
   */
  readonly quorumLostMs?: number;
  /** Aborts to stop the run gracefully. */
  readonly stop: AbortSignal;
};

/** The lifecycle of one run: its cleanup steps, startup log, abort signal and restart function. */
export type RunContext = { readonly closer: Closer; readonly runLog: RunLog; readonly signal: AbortSignal } & Pick<
  ServiceContext,
  'beforeStop' | 'restart'
>;
