/** The fake replica's settings, certificates and metrics. */
import type { Certificate } from '@quorate/core/api/certificates';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { ConfigSchema } from '@quorate/core/config/schema';
import { describeSettings } from '../../../config/describe-settings';
import type { ApiServices } from '../../../platform/rpc/services';
import { createFakeClusterSettings } from '../fake-cluster-settings';
import { SELF } from './cluster';

const DAY_MS = 86_400_000;
const config = ConfigSchema.parse({ etcd: { name: SELF, peer_url: 'https://10.4.0.11:2380' } });

/** Creates the certificates, settings and metrics services for the members in `status`. */
export const createFakeInstallation = (
  status: () => ClusterStatus,
): Pick<ApiServices, 'certificates' | 'settings' | 'metrics'> => {
  const startedAtMs = Date.now();
  const settings = describeSettings(config);
  return {
    certificates: {
      list: async () => ({
        now: new Date().toISOString(),
        replicas: status()
          .members.filter(({ role }) => role === 'voter')
          .map(({ id, name, phase }) => ({
            memberId: id,
            name,
            certificates: phase === 'ready' ? buildCertificates(name, status()) : null,
          })),
      }),
    },
    settings: {
      ...createFakeClusterSettings(SELF),
      show: () => ({
        replica: SELF,
        configFile: '/etc/quorate/config.yaml',
        dataDir: '/var/lib/quorate',
        versions: { quorate: '0.1.0', etcd: '3.5.26', node: '20.20.2' },
        timers: { heartbeatMs: 100, electionMs: 1_000 },
        startedAt: new Date(startedAtMs).toISOString(),
        settings,
      }),
    },
    metrics: {
      exposition: async () => ({
        contentType: 'text/plain; version=0.0.4',
        text: `quorate_voters ${status().quorum.voters}\n`,
      }),
    },
  };
};

const buildCertificates = (name: string, { caFingerprint, clusterId }: ClusterStatus): Certificate[] => {
  const ca = `Quorate ${clusterId} CA`;
  const buildCertificate = (
    use: Certificate['use'],
    subject: string,
    overrides: Partial<Certificate> = {},
  ): Certificate => ({
    use,
    subject,
    issuer: ca,
    hosts: [`${name}.example`, '127.0.0.1'],
    fingerprint: `sha256:${Buffer.from(`${use} ${name}`.padEnd(32)).toString('hex').slice(0, 64)}`,
    notBefore: new Date(Date.now() - DAY_MS / 8).toISOString(),
    notAfter: new Date(Date.now() + 365 * DAY_MS).toISOString(),
    isRenewed: true,
    ...overrides,
  });
  return [
    buildCertificate('cluster-ca', ca, {
      hosts: [],
      fingerprint: caFingerprint,
      notAfter: new Date(Date.now() + 3_650 * DAY_MS).toISOString(),
      isRenewed: false,
    }),
    buildCertificate('peer', name),
    buildCertificate('replica', name),
    buildCertificate('server', name),
  ];
};
