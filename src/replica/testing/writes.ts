/** Writes through member 1 of a test cluster, in so many instances. */
import { put, type TestCluster } from "./cluster.ts";

/** Each to a key of its own. */
export function writeKeys(cluster: TestCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(1, put(`key${i}`, "v"));
    cluster.run(10);
  }
}

/** So many `operations` each time, over fifty keys again and again. */
export function overwriteKeys(cluster: TestCluster, count: number, operations = 1): void {
  for (let i = 0; i < count; i++) {
    for (let j = 0; j < operations; j++) cluster.submit(1, put(`key${(i * 7 + j) % 50}`, `value${i}`));
    cluster.run(10);
  }
}
