/**
 * Environment variables by name. This file is the only place that reads `process.env`. All other code receives the
 * values that it needs as arguments.
 */
export type Environment = Readonly<Record<string, string | undefined>>;

/** Returns a copy of the environment of this process. */
export const readEnvironment = (): Environment => ({ ...process.env });
