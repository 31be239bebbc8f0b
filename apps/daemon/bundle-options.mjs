/** The esbuild options for `quorated` and `quorate`. Dependencies are bundled without changes to their source. */

/** Defines `require`, which bundled CommonJS dependencies call. */
export const requireBanner = `import { createRequire as __createRequire } from 'node:module';
const require = __createRequire(import.meta.url);`;

/**
 * The banner checks the Node.js version before any code can fail on an older one. systemd does not restart the daemon
 * after exit status 78.
 */
const banner = `#!/usr/bin/env node
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write('error: Quorate requires Node.js 26 or newer, but this is ' + process.versions.node + ' at ' + process.execPath + '\\n');
  process.exit(78);
}
${requireBanner}`;

/** The esbuild options that both executables share. The caller adds the entry points and the output path. */
export const bundleOptions = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  format: 'esm',
  // Node.js keeps the source text in memory, so minifying saves about 20 MB in an idle daemon. Logged stack traces
  // include the column.
  minify: true,
  legalComments: 'none',
  banner: { js: banner },
};
