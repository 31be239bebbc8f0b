/**
 * Declares the message types of the link between a replica and a node's agent. The agent connects to every replica.
 * Over each link, the replica makes calls and opens streams, and the agent sends requests (kind `request`) to any
 * replica that responds. Both sides validate what they receive against the declared schemas.
 */
import type * as z from 'zod';

type Message<Kind extends string, Input extends z.ZodType, Output extends z.ZodType> = {
  readonly kind: Kind;
  readonly name: string;
  readonly input: Input;
  readonly output: Output;
};

/** A call from a replica to an agent. */
export type NodeCall<Input extends z.ZodType = z.ZodType, Output extends z.ZodType = z.ZodType> = Message<
  'call',
  Input,
  Output
>;
/** A request from an agent to a replica. */
export type AgentRequest<Input extends z.ZodType = z.ZodType, Output extends z.ZodType = z.ZodType> = Message<
  'request',
  Input,
  Output
>;
/** A byte stream that a replica opens to an agent. */
export type NodeStream<Input extends z.ZodType = z.ZodType> = {
  readonly kind: 'stream';
  readonly name: string;
  readonly input: Input;
};

/**
 * Declares a call from a replica to an agent, with one input, progress reports and one response. Every call must be
 * idempotent, because another replica repeats it if the caller dies.
 */
export const nodeCall = <Input extends z.ZodType, Output extends z.ZodType>(
  name: string,
  input: Input,
  output: Output,
): NodeCall<Input, Output> => ({
  kind: 'call',
  name,
  input,
  output,
});

/**
 * Declares a stream from a replica to an agent: one input, followed by bytes in both directions until one side closes.
 */
export const nodeStream = <Input extends z.ZodType>(name: string, input: Input): NodeStream<Input> => ({
  kind: 'stream',
  name,
  input,
});

/**
 * Declares a request from an agent to a replica. The replica identifies the node by its certificate, and a node may
 * send requests only about its own resources.
 */
export const agentRequest = <Input extends z.ZodType, Output extends z.ZodType>(
  name: string,
  input: Input,
  output: Output,
): AgentRequest<Input, Output> => ({
  kind: 'request',
  name,
  input,
  output,
});

/** The progress of a call. `percent` is 0 to 100, or null if unknown. */
export type Progress = { readonly percent: number | null; readonly message: string };
