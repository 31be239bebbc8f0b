/**
 * Keeps the rulesets of all namespaces, and watches the kernel for changes that other programs make to their tables,
 * for example with `nft flush ruleset`.
 */
import { exec } from '@quorate/kit/exec';
import { createLineSplitter } from '@quorate/kit/line-splitter';
import type { Host } from '../host';
import type { Namespace } from '../layout';
import { createRuleset, MARKER_TABLE, type Ruleset } from './ruleset';

export type Rulesets = ReturnType<typeof createRulesets>;
/** `onDrift` is called if the ruleset's tables may have been changed. It must cause an `apply` with `isRepair`. */
type Owner = { readonly prefix: string; readonly onDrift: () => void };
type NamespaceRules = {
  readonly pid: number;
  readonly owners: Map<string, Owner & { readonly ruleset: Ruleset }>;
  monitor: AbortController | null;
};

/** The cache of `nft monitor` only grows, so the process is replaced regularly. */
const MONITOR_LIFETIME_MS = 24 * 3_600_000;
const TABLE_IN_EVENT = /^\w+ \w+ (\w+ quorate_\w+)/;

/** Creates the rulesets. The monitors run until the signal aborts. */
export const createRulesets = (host: Host, signal: AbortSignal) => {
  const namespaces = new Map<Namespace, NamespaceRules>();
  const forget = (namespace: Namespace): void => {
    namespaces.get(namespace)?.monitor?.abort();
    namespaces.delete(namespace);
  };
  signal.addEventListener('abort', () => [...namespaces.keys()].forEach(forget), { once: true });
  /** A proxy namespace is not watched, because its rules only concern HAProxy's own sockets. */
  const watch = (namespace: Namespace, rules: NamespaceRules): boolean => {
    if (rules.monitor !== null || namespace.startsWith('proxy-') || signal.aborted) return false;
    const monitor = new AbortController();
    rules.monitor = monitor;
    const onChange = (tables: readonly string[]): void => {
      for (const { ruleset, onDrift } of rules.owners.values()) if (ruleset.markChanged(tables)) onDrift();
    };
    void runMonitor(host, namespace, { monitor, onChange }).then(() => {
      rules.monitor = null;
    });
    return true;
  };

  return {
    /** Applies the tables of one owner like `Ruleset.apply`. Throws `NOT_FOUND` if the namespace does not exist. */
    apply: async (target: Owner & { readonly namespace: Namespace }, ...args: Parameters<Ruleset['apply']>) => {
      const { namespace, prefix } = target;
      // A namespace with another PID may have been created again, and would then have no tables.
      const pid = host.getPid(namespace);
      if (namespaces.get(namespace)?.pid !== pid) forget(namespace);
      const rules = namespaces.get(namespace) ?? { pid, owners: new Map(), monitor: null };
      namespaces.set(namespace, rules);
      const ruleset: Ruleset =
        rules.owners.get(prefix)?.ruleset ??
        createRuleset((command, input) => host.run(namespace, command, input), prefix);
      rules.owners.set(prefix, { ...target, ruleset });
      if (args[0].length > 0) watch(namespace, rules);
      const tables = await ruleset.apply(...args);
      if (tables.length > 0) host.logger.warn({ namespace, tables }, 'restored changed firewall rules');
    },
    /** Stops watching a namespace. The monitor would otherwise keep a deleted namespace alive. */
    forget,
    /** Restarts the monitors that have exited, and stops those of namespaces without tables. */
    supervise: (): void => {
      for (const [namespace, rules] of namespaces) {
        const active = [...rules.owners.values()].filter(({ ruleset }) => !ruleset.isEmpty());
        if (active.length === 0) rules.monitor?.abort();
        else if (watch(namespace, rules)) for (const { onDrift } of active) onDrift();
      }
    },
  };
};

type MonitorOptions = { readonly monitor: AbortController; readonly onChange: (tables: readonly string[]) => void };

/** Reports the tables of each transaction that another program commits. Resolves when the monitor has exited. */
const runMonitor = async (host: Host, namespace: Namespace, { monitor, onChange }: MonitorOptions): Promise<void> => {
  const tables = new Set<string>();
  const lines = createLineSplitter((line) => {
    if (monitor.signal.aborted) return;
    // After lost events, the transactions cannot be told apart.
    if (line.startsWith('# ERROR')) return monitor.abort();
    const table = TABLE_IN_EVENT.exec(line)?.[1];
    if (table !== undefined) tables.add(table);
    if (!line.startsWith('# new generation')) return;
    if (tables.size > 0 && !tables.has(MARKER_TABLE)) onChange([...tables]);
    tables.clear();
  });
  try {
    // Unlike the other programs, the monitor must not outlive the service.
    const [file, ...args] = await host.wrap(namespace, ['setpriv', '--pdeathsig', 'KILL', 'nft', 'monitor']);
    await exec(file, args, {
      env: host.env,
      signal: monitor.signal,
      timeoutMs: MONITOR_LIFETIME_MS,
      maxBytes: 0,
      onOutput: (stream, chunk) => void (stream === 'out' && lines.push(chunk)),
    });
  } catch (err) {
    if (!monitor.signal.aborted) host.logger.debug({ namespace, err }, 'the firewall monitor exited');
  }
};
