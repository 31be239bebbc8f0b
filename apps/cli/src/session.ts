// Creates the `Session` that every command action receives. It provides the terminal, the global options and
// connections to the cluster for one CLI invocation, and is unrelated to a sign-in session.

import type { ConsentQuestion } from '@quorate/client/consent-batch';
import type { AskConsent } from '@quorate/client/failover-link';
import type { OutcomeCheck } from '@quorate/client/unknown-outcome';
import type { Environment } from '@quorate/kit/environment';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { CHECK_OUTCOME_MS, checkingNotice } from '@quorate/kit/terminal/unknown-outcome';
import { createClient, type QuorateClient } from './client';
import { askInTerminal, askOrAbort } from './consent';
import { type ConnectionOptions, chooseConnection } from './context/connection';
import { type ContextsFile, createContextsFile, getContext, withContext } from './context/contexts';
import { getOutputFormat, type OutputOptions } from './output';
import type { Terminal } from './terminal';
import { splitPins } from './transport/trust';

/** The options that every command accepts, named as commander parses them. */
export type GlobalOptions = ConnectionOptions & OutputOptions;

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
  /** Creates a client from the options, environment and context. Throws if the connection settings are invalid. */
  readonly connect: (options?: { readonly askConsent: AskConsent }) => Promise<QuorateClient>;
  /** Asks whether the user accepts the consequences of a change. By default, a client calls this for each change. */
  readonly askConsent: (question: ConsentQuestion) => Promise<boolean>;
  /** Creates a client from the named context only, ignoring the options and the environment. */
  readonly connectToContext: (context: string) => Promise<QuorateClient>;
  /**
   * If the connected context pins one of these CA fingerprints, saves all of them as its pins for later commands. Never
   * throws.
   */
  readonly saveCaPins: (fingerprints: readonly string[]) => Promise<void>;
  /** Saves the discovered replica URLs in the connected context. Called after a command succeeds. Never throws. */
  readonly saveDiscoveredReplicas: () => Promise<void>;
  /** The admin sockets to try if no endpoint is configured. Defaults to the sockets of an installed replica. */
  readonly defaultSockets?: readonly string[];
  /** Determines the result of a change whose response was lost. Pass it to every client that sends changes. */
  readonly checkOutcome: OutcomeCheck;
};

/** The process-level dependencies of a session, which tests replace. */
export type SessionDeps = Pick<Session, 'terminal' | 'env' | 'signal' | 'defaultSockets'> & {
  /** Default: one line of JSON. */
  readonly serialize?: Session['serialize'] | undefined;
  /** How long a command checks the result of a change whose response was lost, in milliseconds. */
  readonly checkOutcomeForMs?: number;
  /** Resolves when the event loop is empty, so that a command that is still waiting can never finish. */
  readonly stalled?: Promise<unknown>;
};

/** @param options - The global options, and `yes` if the command has accepted consequences in advance. */
export const createSession = (deps: SessionDeps, options: GlobalOptions & { readonly yes?: boolean }): Session => {
  const contexts = createContextsFile(deps.env);
  const format = getOutputFormat(options);
  const isJson = format === 'json' || format === 'yaml';
  let connected: { readonly client: QuorateClient; readonly contextName: string } | null = null;
  const checkOutcome: OutcomeCheck = {
    forMs: deps.checkOutcomeForMs ?? CHECK_OUTCOME_MS,
    onStart: ({ message }) => {
      // With --json, standard error holds only the problem document.
      if (!isJson) deps.terminal.err(checkingNotice(sanitizeLine(message)));
    },
  };
  const prompt = { ...deps, isJson, isAccepted: options.yes === true };
  const askConsent: Session['askConsent'] = (question) => askInTerminal(prompt, question);
  return {
    ...deps,
    askConsent,
    checkOutcome,
    options,
    contexts,
    terminal: format === 'wide' ? { ...deps.terminal, isWide: true } : deps.terminal,
    isJson,
    serialize: deps.serialize ?? ((value) => `${JSON.stringify(value)}\n`),
    connect: async (overrides) => {
      const connection = await chooseConnection({ ...deps, contexts: await contexts.read() }, options);
      const client = createClient({
        ...connection,
        signal: deps.signal,
        checkOutcome,
        askConsent: (question) => askOrAbort(prompt, question),
        ...overrides,
      });
      if (connection.contextName !== null) connected = { client, contextName: connection.contextName };
      return client;
    },
    connectToContext: async (context) => {
      const connection = await chooseConnection({ env: {}, contexts: await contexts.read() }, { context });
      return createClient({ ...connection, signal: deps.signal, checkOutcome });
    },
    saveCaPins: async (fingerprints) => {
      if (connected !== null) await saveCaPins(contexts, connected.contextName, fingerprints).catch(() => undefined);
    },
    saveDiscoveredReplicas: async () => {
      if (connected !== null)
        await saveKnownUrls(contexts, connected.contextName, connected.client.knownUrls()).catch(() => undefined);
    },
  };
};

const saveCaPins = async (file: ContextsFile, name: string, fingerprints: readonly string[]): Promise<void> => {
  const config = await file.read();
  const context = getContext(config, name);
  const isPinned = splitPins(context.caFingerprint ?? '').some((pin) => fingerprints.includes(pin));
  const caFingerprint = fingerprints.join(',');
  if (isPinned && caFingerprint !== context.caFingerprint)
    await file.write(withContext(config, name, { ...context, caFingerprint }));
};

/** Saves the discovered replica URLs. A failure is harmless, because the context keeps its configured endpoints. */
const saveKnownUrls = async (file: ContextsFile, name: string, urls: readonly string[]): Promise<void> => {
  const config = await file.read();
  const context = getContext(config, name);
  const discoveredUrls = urls.filter((url) => !context.endpoints.includes(url));
  if (JSON.stringify(discoveredUrls) !== JSON.stringify(context.known))
    await file.write(withContext(config, name, { ...context, known: discoveredUrls }));
};
