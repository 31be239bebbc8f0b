/** Runs Chromium in the operator's network namespace, from which all replicas of an isolated cluster are reachable. */
import { chmodSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Cluster } from './cluster';

/**
 * Returns the path of a wrapper script that starts Chromium in the operator namespace, or `executablePath` itself if
 * the cluster shares this host's network.
 *
 * Browsers disable service workers on plain HTTP origins other than loopback. In production a proxy would serve HTTPS,
 * so the script marks the replicas' origins as secure.
 */
export const chromiumOnOperatorHost = ({ namespaces, dir, replicas }: Cluster, executablePath: string): string => {
  if (namespaces === null) return executablePath;
  const trustedOrigins = replicas.map(({ publicUrl }) => publicUrl).join(',');
  const command = [
    ...namespaces.enterOperator,
    executablePath,
    `--unsafely-treat-insecure-origin-as-secure=${trustedOrigins}`,
  ];
  const file = path.join(dir, 'chromium');
  writeFileSync(file, `#!/bin/sh\nexec ${command.map((arg) => `'${arg}'`).join(' ')} "$@"\n`);
  chmodSync(file, 0o755);
  return file;
};
