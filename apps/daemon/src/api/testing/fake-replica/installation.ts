/** The fake replica's settings, certificates and metrics. */
import type { Certificate } from '@quorate/core/api/certificates';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { METRICS_STEPS, type MetricsPoint } from '@quorate/core/api/metrics';
import { ConfigSchema } from '@quorate/core/config/schema';
import { describeSettings } from '../../../config/describe-settings';
import type { ApiServices } from '../../../platform/rpc/services';
import { createFakeClusterSettings } from '../fake-cluster-settings';
import { SELF } from './cluster';

const DAY_MS = 86_400_000;
const QUOTA_BYTES = 2 ** 31;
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
      history: (span) => {
        const { stepSeconds, points } = METRICS_STEPS[span === '24h' ? 'coarse' : 'fine'];
        const { leaderId, members } = status();
        const otherVoterIds = members.filter(({ isSelf, role }) => !isSelf && role === 'voter').map(({ id }) => id);
        const pointAt = (stepsAgo: number) => ({
          ...buildMetrics(stepsAgo, otherVoterIds),
          at: new Date(startedAtMs - stepsAgo * stepSeconds * 1_000).toISOString(),
          leaderId,
        });
        return {
          replica: SELF,
          stepSeconds,
          quotaBytes: QUOTA_BYTES,
          points: Array.from({ length: points }, (_, index) => pointAt(points - index)),
        };
      },
      exposition: async () => ({
        contentType: 'text/plain; version=0.0.4',
        text: `quorate_voters ${status().quorum.voters}\n`,
      }),
    },
  };
};

/** Returns deterministic metrics that follow a sine wave. */
const buildMetrics = (stepsAgo: number, otherVoterIds: readonly string[]): Omit<MetricsPoint, 'at' | 'leaderId'> => {
  const wave = 1 + Math.sin(stepsAgo / 9) / 2;
  return {
    writes: { count: Math.round(40 * wave), p50Ms: 1.4 * wave, p99Ms: 5.2 * wave },
    confirmedReadMs: 0.9 * wave,
    fsyncMs: 0.8 * wave,
    lag: Object.fromEntries(otherVoterIds.map((id, index) => [id, Math.round(2 * wave * index)])),
    dbSizeBytes: 3_145_728,
    dbInUseBytes: Math.round(2_000_000 + 200_000 * wave),
    jobs: {
      enqueued: 12,
      succeeded: 11,
      failed: stepsAgo % 60 === 0 ? 1 : 0,
      pickupP50Ms: 5 * wave,
      pickupP99Ms: 22 * wave,
      running: 2,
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
