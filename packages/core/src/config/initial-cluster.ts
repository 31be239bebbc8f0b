/** One entry of `etcd.initial_cluster`. */
export type InitialMember = { readonly name: string; readonly peerUrl: string };

/**
 * Parses `etcd.initial_cluster`, such as "n0=https://10.0.0.10:2380,n1=https://10.0.0.11:2380". Returns null if an
 * entry does not have the form name=URL. The URLs are not validated.
 */
export const parseInitialCluster = (text: string): InitialMember[] | null => {
  const members: InitialMember[] = [];
  for (const entry of text.split(',')) {
    const separator = entry.indexOf('=');
    const name = entry.slice(0, Math.max(separator, 0)).trim();
    const peerUrl = entry.slice(separator + 1).trim();
    if (separator < 0 || name === '' || peerUrl === '') return null;
    members.push({ name, peerUrl });
  }
  return members;
};
