/**
 * The dashboard's build resolves `zod` to this module (see next.config.ts).
 *
 * zod compiles object schemas with `new Function`, which the dashboard's Content-Security-Policy forbids. The option
 * that turns this off must be set before the first schema is created, in whichever chunk happens to load first.
 */
import { config } from 'zod/v4';

config({ jitless: true });

// biome-ignore lint/performance/noBarrelFile lint/performance/noReExportAll: this module stands in for the whole package
export * from 'zod/v4';
