import * as z from 'zod';

/** Makes a schema of lowercase words accept any case. Kubernetes and cloud providers write protocols as `TCP`. */
export const inAnyCase = <Schema extends z.ZodType<string, string>>(schema: Schema) =>
  z.preprocess((value: z.input<Schema>) => (typeof value === 'string' ? value.toLowerCase() : value), schema);
