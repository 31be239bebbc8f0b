/**
 * The files of the managed network and of its trial. They are all in systemd-networkd's directory, so that
 * quorate-network-revert.service can restore them early in a boot. That unit depends on the names in this file.
 */
import { chmod, mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type HostNetworkConfig, HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import type { NicAddresses } from '@quorate/core/hosts/network/nics';
import { getNetworkFileName, NETWORK_FILE_PREFIX } from '@quorate/core/hosts/network/render';
import {
  HostLinkSchema,
  NetworkProbeSchema,
  type NetworkTrial,
  NetworkTrialSchema,
} from '@quorate/core/hosts/network/report';
import { ignoreMissing, readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

/** systemd-networkd ignores this file. */
const CONFIG_FILE = `${NETWORK_FILE_PREFIX}.json`;
/** Other names with the prefix belong to the administrator, such as the drop-in directory `NAME.network.d`. */
const OWN_FILE = new RegExp(`^${NETWORK_FILE_PREFIX}(\\.json|-.+\\.(network|netdev))$`);
// @stored host/network/config
export const StoredConfigSchema = z.object({
  v: z.literal(1),
  config: HostNetworkConfigSchema,
  /** The permanent MAC addresses by which the files match the NICs, by name. */
  nics: z.record(z.string(), z.string()).optional(),
});

// @stored host/network/pending.json
export const PendingTrialSchema = z.object({
  v: z.literal(1),
  trial: NetworkTrialSchema,
  config: HostNetworkConfigSchema,
  /** The state before the trial. */
  previous: z.object({ config: HostNetworkConfigSchema, links: z.array(HostLinkSchema) }),
  /** The storage servers that the host used and reached before the trial. */
  storageProbes: z.array(NetworkProbeSchema),
});
export type PendingTrial = z.infer<typeof PendingTrialSchema>;
// @stored host/network/finished.json
export const FinishedTrialSchema = PendingTrialSchema.pick({ v: true, trial: true });

/** The text of each file by its name. */
export type Files = Readonly<Record<string, string>>;
export type NetworkFiles = ReturnType<typeof createNetworkFiles>;

/** Adds the file from which `readConfig` reads the configuration. */
export const withConfigFile = (files: Files, config: HostNetworkConfig, nics?: NicAddresses): Files =>
  config.interfaces.length === 0
    ? files
    : { ...files, [CONFIG_FILE]: `${JSON.stringify({ v: 1, config, nics }, null, 2)}\n` };

/** `dir` is /etc/systemd/network. */
export const createNetworkFiles = (dir: string) => {
  const trialDir = join(dir, 'quorate-trial');
  const previousDir = join(trialDir, 'previous');
  const pendingFile = join(trialDir, 'pending.json');
  const finishedFile = join(trialDir, 'finished.json');
  const readJson = async <S extends z.ZodType>(schema: S, file: string): Promise<z.output<S> | null> => {
    const text = await readFileIfExists(file);
    return text === null ? null : schema.parse(JSON.parse(text));
  };
  const writePending = (pending: PendingTrial) => writeFileAtomic(pendingFile, JSON.stringify(pending));
  return {
    readConfig: async (): Promise<HostNetworkConfig> =>
      (await readJson(StoredConfigSchema, join(dir, CONFIG_FILE)))?.config ?? { interfaces: [] },
    readNics: async (): Promise<NicAddresses> =>
      (await readJson(StoredConfigSchema, join(dir, CONFIG_FILE)))?.nics ?? {},
    readPending: () => readJson(PendingTrialSchema, pendingFile),
    writePending,
    /** The boot unit renames the record of a pending trial, without changing its phase. */
    readFinished: async (): Promise<NetworkTrial | null> => {
      const trial = (await readJson(FinishedTrialSchema, finishedFile))?.trial ?? null;
      if (trial === null || trial.phase === 'committed' || trial.phase === 'reverted') return trial;
      return { ...trial, phase: 'reverted', revertCause: 'boot' };
    },
    /** Durably saves the current files and then the trial. */
    begin: async (pending: PendingTrial): Promise<void> => {
      await rm(previousDir, { recursive: true, force: true });
      await mkdir(previousDir, { recursive: true });
      await chmod(dir, 0o755);
      await replaceFiles(previousDir, await readFiles(dir));
      await Promise.all([trialDir, dir].map(syncDirectory));
      await writePending(pending);
    },
    /** The removal of the pending record decides the outcome. While it exists, the finished record is ignored. */
    finish: async (trial: NetworkTrial): Promise<void> => {
      await writeFileAtomic(finishedFile, JSON.stringify({ v: 1, trial }));
      await removeFile(pendingFile);
    },
    /** `names` has the new name of each NIC by its old name. Two NICs can exchange their names. */
    moveDropIns: async (names: ReadonlyMap<string, string>): Promise<void> => {
      const toPath = (name: string) => join(dir, `${getNetworkFileName(name)}.d`);
      for (const [from, to] of names) await rename(toPath(from), `${toPath(to)}.new`).catch(ignoreMissing);
      for (const to of names.values()) await rename(`${toPath(to)}.new`, toPath(to)).catch(ignoreMissing);
    },
    readCurrent: () => readFiles(dir),
    readPrevious: () => readFiles(previousDir),
    /** Writes the files that differ, and those in `touched`. Deletes Quorate's other files. */
    replace: (files: Files, touched: readonly string[]) => replaceFiles(dir, files, touched),
  };
};

const readFiles = async (dir: string): Promise<Files> => {
  const names = (await readdir(dir)).filter((name) => OWN_FILE.test(name));
  const entries = names.map(async (name) => [name, await readFile(join(dir, name), 'utf8')] as const);
  return Object.fromEntries(await Promise.all(entries));
};

const replaceFiles = async (dir: string, files: Files, touched: readonly string[] = []): Promise<void> => {
  const current = await readFiles(dir);
  // The removals come first, because they free space on a full disk.
  for (const name of Object.keys(current)) if (!(name in files)) await removeFile(join(dir, name));
  for (const [name, text] of Object.entries(files))
    if (current[name] !== text || touched.includes(name))
      // systemd-networkd does not run as root.
      await writeFileAtomic(join(dir, name), text, { mode: 0o644 });
};
