/** Declares the operations of the host service. Each topic lists its operations in a file next to this one. */
import * as z from 'zod';

/** `timeoutMs` limits the whole call. Work that takes longer runs in a systemd unit, and callers poll for its result. */
export type HostCall<Input extends z.ZodType = z.ZodType, Output extends z.ZodType = z.ZodType> = {
  readonly input: Input;
  readonly output: Output;
  readonly timeoutMs: number;
};

/**
 * Declares an operation. It must be idempotent, because another replica repeats it if the caller dies. Its output must
 * be bounded, because it can come from a node that is not trusted.
 */
export const hostCall = <Input extends z.ZodType, Output extends z.ZodType>(
  input: Input,
  output: Output,
  timeoutMs = 15_000,
): HostCall<Input, Output> => ({ input, output, timeoutMs });

/** A short text that a host reports. */
export const HostTextSchema = z.string().max(256);
