/**
 * The contexts of a user: which clusters there are, whom to trust there and as whom to come. Kept in one file that only its owner may read, because
 * it holds tokens. Reads and writes that file and nothing else.
 */

import { chmod, mkdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Environment } from '@quorate/kit/environment';
import { secretFile } from '@quorate/kit/terminal/secret-output';
import { z } from 'zod';

const CredentialSchema = z.object({
  /** The plaintext of an API token. */
  token: z.string(),
  /** Its id, when "quorate login" made it: "quorate logout" then revokes it. Null: it was given. */
  tokenId: z.string().nullable(),
  /** Whose. */
  name: z.string(),
  role: z.string(),
  /** ISO 8601, UTC; null: unknown or never. */
  expiresAt: z.string().nullable(),
});
export type Credential = z.infer<typeof CredentialSchema>;

const ContextSchema = z.object({
  /** As they were named. */
  endpoints: z.array(z.string()).min(1),
  /** What the cluster said about its other replicas the last time. */
  known: z.array(z.string()),
  caFingerprint: z.string().nullable(),
  /** Absolute path. */
  caFile: z.string().nullable(),
  /** Null: signed out. */
  credential: CredentialSchema.nullable(),
});
export type Context = z.infer<typeof ContextSchema>;

const ContextsSchema = z.object({
  v: z.literal(1),
  current: z.string().nullable(),
  contexts: z.record(z.string(), ContextSchema),
});
export type Contexts = z.infer<typeof ContextsSchema>;

export const ContextNameSchema = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/);
const NONE: Contexts = { v: 1, current: null, contexts: {} };

export type ContextsFile = {
  /** Null: neither XDG_CONFIG_HOME nor HOME says where. */
  readonly path: string | null;
  /** Throws CONFIG_INVALID for a file that others can read or that is not of this form. */
  readonly read: () => Promise<Contexts>;
  /** Replaces the file as a whole; mode 0600, its directory 0700. */
  readonly write: (contexts: Contexts) => Promise<void>;
  /** Throws INVALID_INPUT if `write` would fail now. The file is not changed. */
  readonly checkWritable: () => Promise<void>;
};

/** $XDG_CONFIG_HOME/quorate/config.json, else ~/.config/quorate/config.json. */
export const createContextsFile = (env: Environment): ContextsFile => {
  const base =
    absolute(env.XDG_CONFIG_HOME) ?? (absolute(env.HOME) === null ? null : path.join(env.HOME ?? '', '.config'));
  const file = base === null ? null : path.join(base, 'quorate', 'config.json');
  const inDirectory = async (write: (target: string) => Promise<void>): Promise<void> => {
    if (file === null)
      throw new AppError('INVALID_INPUT', {
        message: 'cannot determine the directory for the CLI configuration file',
        hint: 'Set HOME or XDG_CONFIG_HOME.',
      });
    const directory = path.dirname(file);
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await chmod(directory, 0o700);
      await write(file);
    } catch (cause) {
      throw new AppError('INVALID_INPUT', {
        message: `cannot write ${file}`,
        cause,
        hint: 'Check the permissions of the directory, or set XDG_CONFIG_HOME to a writable directory.',
      });
    }
  };
  return Object.freeze({
    path: file,
    read: async () => {
      const text = file === null ? null : await readFileIfExists(file);
      if (file === null || text === null) return NONE;
      await assertPrivate(file);
      const parsed = ContextsSchema.safeParse(jsonOf(text));
      if (parsed.success) return parsed.data;
      throw new AppError('CONFIG_INVALID', {
        message: `${file} is not a valid CLI configuration file`,
        cause: parsed.error,
        hint: 'Rename or delete the file, then sign in again with "quorate login".',
      });
    },
    write: (contexts) => inDirectory((target) => writeFileAtomic(target, `${JSON.stringify(contexts, null, 2)}\n`)),
    checkWritable: () =>
      inDirectory(async (target) => {
        const probe = secretFile(`${target}.probe`, 'replace');
        await probe.prepare().finally(probe.release);
      }),
  });
};

/** The context of this name. Throws NOT_FOUND. */
export const contextNamed = ({ contexts }: Contexts, name: string): Context => {
  const found = Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `context ${JSON.stringify(name)} does not exist`,
    hint: 'Run "quorate config list" to list the contexts, or "quorate login" to create a context.',
  });
};

/** With this context under this name. */
export const withContext = (all: Contexts, name: string, context: Context): Contexts => ({
  ...all,
  contexts: { ...all.contexts, [name]: context },
});

/** Without it; when it was the current one there is none. */
export const withoutContext = (all: Contexts, name: string): Contexts => ({
  v: 1,
  current: all.current === name ? null : all.current,
  contexts: Object.fromEntries(Object.entries(all.contexts).filter(([other]) => other !== name)),
});

const assertPrivate = async (file: string): Promise<void> => {
  const { mode } = await stat(file);
  if ((mode & 0o077) === 0) return;
  throw new AppError('CONFIG_INVALID', {
    message: `${file} contains API tokens and is accessible to other users (mode 0${(mode & 0o777).toString(8)})`,
    hint: `Run "chmod 600 ${file}". If another user may have read the file, revoke the tokens that it contains.`,
  });
};

const absolute = (text: string | undefined): string | null =>
  text !== undefined && path.isAbsolute(text) ? text : null;

const jsonOf = (text: string): unknown => {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return null;
  }
};
