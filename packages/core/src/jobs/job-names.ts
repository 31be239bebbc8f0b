/** The rules for the names of job kinds, queues and external workers. Names are case-sensitive and never normalized. */
import * as z from 'zod';
import { BUILT_IN_KINDS, FAILOVER_QUEUE, SYSTEM_QUEUES } from './built-in-kinds';

const MAX_NAME_LENGTH = 128;
const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]+$/u;
/**
 * A class ID is the digest of either a queue name or a JSON array, so a name with a double quote could take the ID of
 * another class. A leading "-" would be a command-line option, and URL parsers remove "." and ".." from a path.
 */
const UNSAFE = /["\\]|^[- ]| $|^\.{1,2}$|\p{Default_Ignorable_Code_Point}/u;

const JOB_NAME_RULE =
  '1 to 128 printable characters without double quotes or backslashes, not starting with "-" or a space, and not ending with a space';

/** Returns a schema for a name. `reserved` names are valid, but other spellings of them, such as "VMs", are not. */
export const createNameSchema = (subject: string, reserved: readonly string[] = []) =>
  z
    .string()
    .min(1, { error: `must be ${subject}: ${JOB_NAME_RULE}`, abort: true })
    .max(MAX_NAME_LENGTH, { error: `must be ${subject}: ${JOB_NAME_RULE}`, abort: true })
    .refine((name) => PRINTABLE.test(name) && !UNSAFE.test(name), `must be ${subject}: ${JOB_NAME_RULE}`)
    .refine((name) => {
      const folded = name.normalize('NFKC').toLowerCase();
      return folded === name || !reserved.includes(folded);
    }, 'must not be another spelling of a built-in name');

export const RESERVED_KINDS: readonly string[] = Object.keys(BUILT_IN_KINDS);
export const RESERVED_QUEUES: readonly string[] = [...SYSTEM_QUEUES, FAILOVER_QUEUE];
