/**
 * What a cluster and the agent of a node say to each other, declared once for both ends. The agent dials every replica; over each such link the replica makes
 * *calls* and opens *streams*. The other way round the agent *asks*, any replica that answers. Both ends check what they receive by these schemas.
 */
import type { z } from 'zod';

type Message<Kind extends string, Input extends z.ZodType, Output extends z.ZodType> = {
  readonly kind: Kind;
  readonly name: string;
  readonly input: Input;
  readonly output: Output;
};

export type NodeCall<Input extends z.ZodType = z.ZodType, Output extends z.ZodType = z.ZodType> = Message<
  'call',
  Input,
  Output
>;
export type NodeAsk<Input extends z.ZodType = z.ZodType, Output extends z.ZodType = z.ZodType> = Message<
  'ask',
  Input,
  Output
>;
export type NodeStream<Input extends z.ZodType = z.ZodType> = {
  readonly kind: 'stream';
  readonly name: string;
  readonly input: Input;
};

/** Replica to agent: one input, progress, one answer. Whatever a call does must bear being repeated: the replica that made it may have died. */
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

/** Replica to agent: one input, then bytes both ways until one end closes. */
export const nodeStream = <Input extends z.ZodType>(name: string, input: Input): NodeStream<Input> => ({
  kind: 'stream',
  name,
  input,
});

/** Agent to replica. Who asks is known by its certificate, and may ask about nothing but its own work. */
export const nodeAsk = <Input extends z.ZodType, Output extends z.ZodType>(
  name: string,
  input: Input,
  output: Output,
): NodeAsk<Input, Output> => ({
  kind: 'ask',
  name,
  input,
  output,
});

/** How far a call is: `percent` 0 to 100, null when nobody can tell. */
export type Progress = { readonly percent: number | null; readonly words: string };
