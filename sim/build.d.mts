export function buildServedSimulator(): Promise<string>;
