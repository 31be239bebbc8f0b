/** The esbuild options for `quorated` and `quorate`. Dependencies are bundled without changes to their source. */

/** Defines `require`, which bundled CommonJS dependencies call. */
export const requireBanner = `import { createRequire as __createRequire } from 'node:module';
const require = __createRequire(import.meta.url);`;

/**
 * The banner checks the Node.js version before any code can fail on an older one. systemd does not restart the daemon
 * after exit status 78.
 */
const banner = `#!/usr/bin/env node
const [__major, __minor] = process.versions.node.split('.').map(Number);
if (__major < 20 || (__major === 20 && __minor < 19)) {
  process.stderr.write('error: Quorate requires Node.js 20.19 or newer, but this is ' + process.versions.node + ' at ' + process.execPath + '\\n');
  process.exit(78);
}
${requireBanner}`;

/** The esbuild options that both executables share. The caller adds the entry points and the output path. */
export const bundleOptions = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  // Node.js keeps the source text in memory, so minifying saves about 20 MB in an idle daemon. Logged stack traces
  // include the column.
  minify: true,
  legalComments: 'none',
  // This documented setting of the AWS SDK keeps its multi-line Node.js version notice out of the JSON log.
  define: { 'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"' },
  banner: { js: banner },
};
