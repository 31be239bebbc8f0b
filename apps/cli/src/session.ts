import type { OutcomeCheck } from '@quorate/client/unknown-outcome';
import type { Environment } from '@quorate/kit/environment';
import { CHECK_OUTCOME_MS, checkingNotice } from '@quorate/kit/terminal/unknown-outcome';
import { createClient, type QuorateClient } from './client';
import { type ConnectionOptions, chooseConnection } from './context/connection';
import { type ContextsFile, contextNamed, createContextsFile, withContext } from './context/contexts';
import { formatOf, type OutputOptions, serialize } from './output';
import type { Terminal } from './terminal';
import { splitPins } from './transport/trust';
import { oneLine } from './view/table';

/** Options of every command, as commander names them. */
export type GlobalOptions = ConnectionOptions & OutputOptions;

/** What one run of a command works with. */
export type Session = {
  readonly terminal: Terminal;
  /** True if the output is for a program: JSON or YAML. Write it with `serialize`. */
  readonly isJson: boolean;
  /** Formats a result as JSON or YAML, including the final newline. */
  readonly serialize: (value: unknown) => string;
  /** Aborts when the command is interrupted. */
  readonly signal: AbortSignal;
  readonly options: GlobalOptions;
  readonly env: Environment;
  readonly contexts: ContextsFile;
  /** Throws what is wrong with the options that say where and as whom. */
  readonly connect: () => Promise<QuorateClient>;
  /** The same with the endpoints and the credential of this context alone, whatever options and environment say. */
  readonly connectIn: (context: string) => Promise<QuorateClient>;
  /** Where the context pins one of these CAs by its fingerprint, it pins all of them from now on, for the runs that follow. Never throws. */
  readonly keepPins: (fingerprints: readonly string[]) => Promise<void>;
  /** After a success: keeps what was learnt about the replicas in the context. Never throws. */
  readonly keepLearnt: () => Promise<void>;
  /** Where to look for an admin socket when nothing is named; default: of an installed replica. */
  readonly defaultSockets?: readonly string[];
  /** For every client that sends changes. */
  readonly checkOutcome: OutcomeCheck;
};

export type SessionDeps = Pick<Session, 'terminal' | 'env' | 'signal' | 'defaultSockets'> & {
  /** How long a command checks the result of a change whose response was lost, in milliseconds. */
  readonly checkOutcomeForMs?: number;
};

/** The session of one run. */
export const createSession = (deps: SessionDeps, options: GlobalOptions): Session => {
  const contexts = createContextsFile(deps.env);
  const format = formatOf(options);
  const isJson = format === 'json' || format === 'yaml';
  let connected: { readonly client: QuorateClient; readonly contextName: string } | null = null;
  const checkOutcome: OutcomeCheck = {
    forMs: deps.checkOutcomeForMs ?? CHECK_OUTCOME_MS,
    onStart: ({ message }) => {
      // With --json, standard error holds only the problem document.
      if (!isJson) deps.terminal.err(checkingNotice(oneLine(message)));
    },
  };
  return {
    ...deps,
    checkOutcome,
    options,
    contexts,
    terminal: format === 'wide' ? { ...deps.terminal, isWide: true } : deps.terminal,
    isJson,
    serialize: (value) => serialize(format, value),
    connect: async () => {
      const connection = await chooseConnection({ ...deps, contexts: await contexts.read() }, options);
      const client = createClient({ ...connection, signal: deps.signal, checkOutcome });
      if (connection.contextName !== null) connected = { client, contextName: connection.contextName };
      return client;
    },
    connectIn: async (context) => {
      const connection = await chooseConnection({ env: {}, contexts: await contexts.read() }, { context });
      return createClient({ ...connection, signal: deps.signal, checkOutcome });
    },
    keepPins: async (fingerprints) => {
      if (connected !== null) await keepPins(contexts, connected.contextName, fingerprints).catch(() => undefined);
    },
    keepLearnt: async () => {
      if (connected !== null)
        await keepKnown(contexts, connected.contextName, connected.client.knownUrls()).catch(() => undefined);
    },
  };
};

const keepPins = async (file: ContextsFile, name: string, fingerprints: readonly string[]): Promise<void> => {
  const all = await file.read();
  const context = contextNamed(all, name);
  const isPinned = splitPins(context.caFingerprint ?? '').some((pin) => fingerprints.includes(pin));
  const caFingerprint = fingerprints.join(',');
  if (isPinned && caFingerprint !== context.caFingerprint)
    await file.write(withContext(all, name, { ...context, caFingerprint }));
};

/** Nothing is lost when this fails: the endpoints that were named are still there. */
const keepKnown = async (file: ContextsFile, name: string, urls: readonly string[]): Promise<void> => {
  const all = await file.read();
  const context = contextNamed(all, name);
  const known = urls.filter((url) => !context.endpoints.includes(url));
  if (JSON.stringify(known) !== JSON.stringify(context.known))
    await file.write(withContext(all, name, { ...context, known }));
};
