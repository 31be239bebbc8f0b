/**
 * Where a cluster can be asked, and what is remembered of each place. Pure: every function takes a list and gives the next one.
 * One endpoint serves at a time; the others are kept for the moment it stops.
 */
import { AppError } from '@quorate/core/errors/app-error';

export type Endpoint = {
  /** Origin, without path: "https://r1.example:8080"; or an admin socket: "unix:/run/quorate/admin.sock", where the fetch port knows it. */
  readonly url: string;
  /** Name of the replica; null until an answer told it. */
  readonly name: string | null;
  /** Named by whoever made the client: it stays, whatever the cluster says. */
  readonly isSeed: boolean;
  /** The last failure since its last answer; null while there is none. `atMs`: wall clock. */
  readonly failure: { readonly atMs: number; readonly reason: string } | null;
};
export type EndpointList = { readonly endpoints: readonly Endpoint[]; readonly servingUrl: string };

/** A replica as answers and the live status name it. */
export type KnownReplica = { readonly name: string; readonly publicUrl: string | null };

/**
 * A list of these addresses; the first serves. `known` are addresses from an earlier run: they go when the cluster no longer has them.
 * Throws INVALID_INPUT when `seeds` is empty, or one of them is no http(s) URL.
 */
export const createEndpointList = (seeds: readonly string[], known: readonly string[] = []): EndpointList => {
  const given = [...new Set(seeds.map(requireAddress))];
  const [first] = given;
  if (first === undefined) throw new AppError('INVALID_INPUT', { message: 'no endpoint is configured for the client' });
  const others = [...new Set(known.flatMap((url) => addressOf(url) ?? []))].filter((url) => !given.includes(url));
  const endpoints = [...given, ...others].map((url) => ({
    url,
    name: null,
    isSeed: given.includes(url),
    failure: null,
  }));
  return { endpoints, servingUrl: first };
};

/** The endpoint that serves. */
export const servingEndpoint = ({ endpoints, servingUrl }: EndpointList): Endpoint =>
  endpoints.find((endpoint) => endpoint.url === servingUrl) ?? {
    url: servingUrl,
    name: null,
    isSeed: false,
    failure: null,
  };

/** It answered: it serves from now on, and what it failed with before is forgotten. */
export const noteAnswer = (list: EndpointList, url: string): EndpointList => ({
  endpoints: list.endpoints.map((endpoint) => (endpoint.url === url ? { ...endpoint, failure: null } : endpoint)),
  servingUrl: url,
});

/** It did not answer. It goes on serving until another is found. */
export const noteFailure = (
  list: EndpointList,
  url: string,
  failure: { readonly atMs: number; readonly reason: string },
): EndpointList => ({
  ...list,
  endpoints: list.endpoints.map((endpoint) => (endpoint.url === url ? { ...endpoint, failure } : endpoint)),
});

/**
 * Takes over what a replica says about the cluster: new replicas are added, those that are gone are dropped, unless they are seeds or serve.
 * The one that answered gets its name on the address at which it was asked, which may be another than it advertises (a proxy, a tunnel).
 */
export const learnReplicas = (
  list: EndpointList,
  known: { readonly from: string; readonly self: string; readonly replicas: readonly KnownReplica[] },
): EndpointList => {
  const byUrl = new Map(
    known.replicas.flatMap(({ name, publicUrl }) => {
      const url = publicUrl === null || name === known.self ? null : addressOf(publicUrl);
      return url === null ? [] : [[url, name] as const];
    }),
  );
  const kept = list.endpoints.filter(
    (endpoint) =>
      endpoint.isSeed || endpoint.url === list.servingUrl || byUrl.has(endpoint.url) || endpoint.url === known.from,
  );
  const named = kept.map((endpoint) => ({
    ...endpoint,
    name: endpoint.url === known.from ? known.self : (byUrl.get(endpoint.url) ?? endpoint.name),
  }));
  const added = [...byUrl]
    .filter(([url]) => !kept.some((endpoint) => endpoint.url === url))
    .map(([url, name]) => ({ url, name, isSeed: false, failure: null }));
  return { ...list, endpoints: [...named, ...added] };
};

/** The other endpoints, best first: those that have not failed, then those whose failure is longest ago. */
export const otherEndpoints = ({ endpoints, servingUrl }: EndpointList): readonly Endpoint[] =>
  endpoints
    .filter((endpoint) => endpoint.url !== servingUrl)
    .sort((a, b) => (a.failure?.atMs ?? 0) - (b.failure?.atMs ?? 0));

const requireAddress = (text: string): string => {
  // Only by whoever makes the client: what the cluster says never leads to a socket.
  const address = text.startsWith('unix:/') ? text : addressOf(text);
  if (address === null)
    throw new AppError('INVALID_INPUT', {
      message: `invalid endpoint "${text}": expected http://host:port or https://host:port`,
    });
  return address;
};

/** The one spelling of a public address: scheme, host, port where it is not the usual one, and the path that a proxy puts the replica below. Null for others. */
export const addressOf = (text: string): string | null => {
  if (!URL.canParse(text)) return null;
  const { protocol, origin, pathname } = new URL(text);
  return protocol === 'http:' || protocol === 'https:' ? origin + pathname.replace(/\/+$/, '') : null;
};
