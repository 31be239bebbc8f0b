/** Creates a simulated cluster in the way that an administrator would, and watches its etcd members. */
import { lazyPerKey } from '@quorate/kit/lazy';
import { schedule, world } from '../kernel/world';
import { until } from '../scenario';
import { note, violate } from '../timeline';
import { type Api, createApi } from './api';
import { Server } from './server';

export type ClusterOptions = {
  /** Default: 3. */
  readonly replicas?: number;
  /** The number of additional hosts that join as nodes. Default: 0. */
  readonly nodes?: number;
  /** Each function installs or configures something on every new host, before its first boot. */
  readonly install?: readonly ((server: Server) => void)[];
  /** Sends all requests to the admin socket of the first host, instead of the public listeners. */
  readonly usesSocket?: boolean;
};

export const ADMINISTRATOR = { name: 'admin', password: 'a simulated password' };
const WATCH_EVERY_MS = 100;

export class Cluster {
  /** The hosts in the order in which they were added, without those that were removed. */
  hosts: Server[] = [];
  /** An administrator's client on the workstation, which fails over between the replicas. */
  api: Api;
  /**
   * The number of restores that an administrator has started. Writes from before the latest one may be
   * lost.
   */
  rollbackCount = 0;
  /** True from `beginRollback` until the workload that called it has seen the outcome. */
  isRollingBack = false;
  /** An API token with the admin role. */
  token = '';
  /** Ends the checks that watch the cluster. */
  isClosed = false;
  readonly #options: ClusterOptions;
  readonly #getApplication = lazyPerKey((_api: Api) => createApi(this.replicas, this.token, true));
  #hostCount = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.api = this.#addHost().admin;
    this.#watchLeaders();
  }

  get replicas(): Server[] {
    return this.hosts.filter(({ isReplica }) => isReplica);
  }

  /** The replica whose etcd member is the leader of the highest term. */
  get leader(): Server | undefined {
    const leaders = this.hosts.filter(({ etcd }) => etcd?.raft.role === 'leader');
    return leaders.sort((a, b) => (b.etcd?.raft.data.term ?? 0) - (a.etcd?.raft.data.term ?? 0))[0];
  }

  /** Returns a host by its position in `hosts`. */
  host(index: number): Server {
    const server = this.hosts[index];
    if (server === undefined) throw new Error(`the cluster has no host ${index}`);
    return server;
  }

  /** Creates a client that uses only the given replicas. By default, it is an administrator's. */
  connect(replicas: readonly Server[] = this.replicas, token = this.token): Api {
    return this.#options.usesSocket ? this.host(0).admin : createApi(replicas, token);
  }

  /** The client of an application, whose calls share one WebSocket. It is replaced whenever `api` is. */
  get application(): Api {
    return this.#getApplication(this.api);
  }

  /** Starts the first replica. */
  async boot(): Promise<void> {
    const first = this.host(0);
    first.powerOn();
    first.daemon.start();
    await until('the first replica is ready', async () => (await first.admin.cluster.status.query()).quorum.hasQuorum);
  }

  /** Starts the first replica, and creates the first administrator. */
  async create(): Promise<void> {
    await this.boot();
    const apiToken = { name: 'simulator', role: 'admin' } as const;
    const created = await this.host(0).admin.access.init.mutate({
      userName: ADMINISTRATOR.name,
      password: ADMINISTRATOR.password,
      apiToken,
    });
    this.token = created.apiToken?.plaintext ?? '';
    this.api = this.connect();
  }

  /** Starts a new host that joins as a replica. Does not wait for the join. */
  async startReplica({ standby = false } = {}): Promise<Server> {
    const token = await until('a join token is created', () =>
      this.api.joinTokens.create.mutate({ kind: 'cluster', standby }),
    );
    const server = this.#addHost();
    const join = { cp_url: token.replicaUrls[0], token: token.plaintext, ca_fingerprint: token.caFingerprint };
    server.configure({ etcd: { mode: 'join' }, cluster_join: join });
    server.powerOn();
    server.daemon.start();
    this.api = this.connect();
    return server;
  }

  /** Starts a new host that joins as a node. Does not wait for the join. */
  async startNode(): Promise<Server> {
    const { invitation } = await until('a join token is created', () =>
      this.api.joinTokens.create.mutate({ kind: 'node' }),
    );
    const server = Object.assign(this.#addHost(), { nodeInvitation: invitation });
    server.powerOn();
    server.agent.start();
    return server;
  }

  /** Announces a restore, so that the workloads no longer expect their earlier writes. */
  beginRollback(): void {
    this.rollbackCount += 1;
    this.isRollingBack = true;
  }

  /** Powers a host off permanently. The cluster is not notified. */
  retire(server: Server): void {
    server.powerOff();
    this.hosts = this.hosts.filter((other) => other !== server);
    this.api = this.connect();
  }

  /** Waits until every replica serves requests, and lists exactly the cluster's replicas as healthy voters. */
  async untilHealthy(withinMs?: number): Promise<void> {
    const requireHealthy = async (): Promise<true> => {
      const expected = this.replicas
        .map(({ name }) => `${name} voter ready`)
        .sort()
        .join(', ');
      for (const { name, admin } of this.replicas) {
        const { members, quorum } = await admin.cluster.status.query();
        const actual = members
          .map((member) => `${member.name} ${member.role} ${member.phase}`)
          .sort()
          .join(', ');
        if (actual !== expected || !quorum.hasQuorum) throw new Error(`${name} lists ${actual}`);
        await admin.kv.list.query({ limit: 1 });
      }
      return true;
    };
    await until('all replicas are healthy voters', requireHealthy, withinMs);
  }

  #addHost(): Server {
    const server = new Server(this.#hostCount++);
    for (const install of this.#options.install ?? []) install(server);
    this.hosts.push(server);
    return server;
  }

  /** Notes each new leader. Two leaders in one term would be a fault of etcd's model. */
  #watchLeaders(leaders = new Map<string, Server>()): void {
    for (const server of this.hosts) {
      const { raft, options } = server.etcd ?? {};
      if (raft?.role !== 'leader') continue;
      const term = `${options?.identity.clusterId}/${raft.data.term}`;
      if (!leaders.has(term)) note(`is the etcd leader in term ${raft.data.term}`, server.name);
      else if (leaders.get(term) !== server) violate(`term ${raft.data.term} has two leaders`);
      leaders.set(term, server);
    }
    if (!this.isClosed) schedule(WATCH_EVERY_MS, () => this.#watchLeaders(leaders), world.root);
  }
}

/** Creates a cluster with default settings. Its hosts join with the real protocol. */
export const startCluster = async (options: ClusterOptions = {}): Promise<Cluster> => {
  const { replicas = 3, nodes = 0 } = options;
  const cluster = new Cluster(options);
  await cluster.create();
  while (cluster.replicas.length < replicas) await cluster.startReplica();
  await cluster.untilHealthy();
  for (let count = 0; count < nodes; count += 1) await cluster.startNode();
  note(`the cluster has ${replicas} replicas`);
  return cluster;
};
