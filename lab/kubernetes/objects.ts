/** The objects that flows and measurements make. */

/** One of the core group. */
export function core(kind: string, name: string, rest: object = {}): object {
  return { apiVersion: "v1", kind, metadata: { name }, ...rest };
}

/** A config map with one value. */
export function configMap(name: string, value: string): object {
  return core("ConfigMap", name, { data: { value } });
}

/** The containers of a pod, which nobody will run. */
export function containers(version: number): readonly object[] {
  return [{ name: "web", image: `example.invalid/web:${version}` }];
}

/** A deployment whose pods have the label `app` with its name. */
export function deployment(name: string, replicas: number, version: number): object {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: containers(version) } };
  const spec = { replicas, selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec };
}
