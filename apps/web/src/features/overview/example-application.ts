// The documents of examples/demo.yaml, which the overview of an empty lab offers to apply. A test compares the two.

import { API_VERSION } from '@quorate/core/api/resources';

/** The image and the shared pool that the lab provides. */
export const LAB_RESOURCES = { image: 'tiny-linux', pool: 'shared' } as const;

const WEB_SERVER = `#!/bin/sh
mkdir -p /srv/www
echo "Hello from $(hostname)" >/srv/www/index.html
httpd -h /srv/www
`;

/** Returns the documents for a cluster with these nodes. The scheduler places a VM whose usual node does not exist. */
export const buildExampleDocuments = (nodes: readonly string[]) => {
  const onNode = (node: string) => ({ ...LAB_RESOURCES, memory: '128MiB', ...(nodes.includes(node) && { node }) });
  return [
    {
      apiVersion: API_VERSION,
      kind: 'VM',
      metadata: {
        name: 'demo-web',
        labels: { app: 'demo', tier: 'web' },
        description: 'Restarts on another host if its host fails.',
      },
      spec: { ...onNode('quorate-2'), ha: true, cloudInit: { user: 'demo', userData: WEB_SERVER } },
    },
    {
      apiVersion: API_VERSION,
      kind: 'VM',
      metadata: {
        name: 'demo-worker',
        labels: { app: 'demo', tier: 'worker' },
        description: 'Stays down if its host fails, because HA is disabled.',
      },
      spec: onNode('quorate-1'),
    },
    {
      apiVersion: API_VERSION,
      kind: 'BackupPolicy',
      metadata: { name: 'demo-nightly' },
      spec: { selector: 'app=demo', schedule: { cron: '0 3 * * *' } },
    },
  ];
};
