import type { QuorumReport } from '@quorate/core/cluster/reports';

/** Returns the browser tab's title. It omits a healthy quorum, which says nothing about the safety of the VMs. */
export const toDocumentTitle = (page: string, quorum?: Pick<QuorumReport, 'hasQuorum' | 'reachable' | 'voters'>) => {
  if (quorum?.hasQuorum === false) return `${page} · No quorum · Quorate`;
  if (quorum !== undefined && quorum.reachable < quorum.voters) return `${page} · Quorum degraded · Quorate`;
  return `${page} · Quorate`;
};
