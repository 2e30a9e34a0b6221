---
# Source: kmmr/templates/masters.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kmmr
spec:
  # Drained nodes take one master at a time with them.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kmmr

---
# Source: kmmr/templates/masters.yaml
apiVersion: v1
kind: Service
metadata:
  name: kmmr-1
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-1
spec:
  clusterIP: None
  # The masters have to reach each other before they can be ready.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
# Source: kmmr/templates/masters.yaml
apiVersion: v1
kind: Service
metadata:
  name: kmmr-2
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-2
spec:
  clusterIP: None
  # The masters have to reach each other before they can be ready.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
# Source: kmmr/templates/masters.yaml
apiVersion: v1
kind: Service
metadata:
  name: kmmr-3
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-3
spec:
  clusterIP: None
  # The masters have to reach each other before they can be ready.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
# Source: kmmr/templates/masters.yaml
apiVersion: v1
kind: Service
metadata:
  name: kmmr-4
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-4
spec:
  clusterIP: None
  # The masters have to reach each other before they can be ready.
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
# Source: kmmr/templates/masters.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kmmr-1
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-1
spec:
  replicas: 1
  serviceName: kmmr-1
  # An upgrade must not stop all at once: delete one pod after the other.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kmmr
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # A master uses up the mark of its first start, and a Secret cannot be written to.
        - name: files
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          command:
            - /usr/bin/node
            - -e
            - |
              const { copyFileSync, readdirSync } = require("node:fs");
              for (const name of readdirSync("/secret")) {
                if (!name.startsWith("..")) copyFileSync(`/secret/${name}`, `/etc/kmmr/${name}`);
              }
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: secret
              mountPath: /secret
              readOnly: true
            - name: config
              mountPath: /etc/kmmr
      containers:
        - name: kmmr
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          args: [node, --config, /etc/kmmr/kmmr.yaml]
          securityContext: *unprivileged
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              memory: 4608Mi
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet: &alive
              port: metrics
              path: /livez
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 24
          livenessProbe:
            httpGet: *alive
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet:
              port: metrics
              path: /readyz
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 3
          volumeMounts:
            - name: config
              mountPath: /etc/kmmr
            - name: data
              mountPath: /var/lib/kmmr
      volumes:
        - name: secret
          secret:
            secretName: kmmr-1
        - name: config
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
---
# Source: kmmr/templates/masters.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kmmr-2
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-2
spec:
  replicas: 1
  serviceName: kmmr-2
  # An upgrade must not stop all at once: delete one pod after the other.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kmmr
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # A master uses up the mark of its first start, and a Secret cannot be written to.
        - name: files
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          command:
            - /usr/bin/node
            - -e
            - |
              const { copyFileSync, readdirSync } = require("node:fs");
              for (const name of readdirSync("/secret")) {
                if (!name.startsWith("..")) copyFileSync(`/secret/${name}`, `/etc/kmmr/${name}`);
              }
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: secret
              mountPath: /secret
              readOnly: true
            - name: config
              mountPath: /etc/kmmr
      containers:
        - name: kmmr
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          args: [node, --config, /etc/kmmr/kmmr.yaml]
          securityContext: *unprivileged
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              memory: 4608Mi
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet: &alive
              port: metrics
              path: /livez
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 24
          livenessProbe:
            httpGet: *alive
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet:
              port: metrics
              path: /readyz
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 3
          volumeMounts:
            - name: config
              mountPath: /etc/kmmr
            - name: data
              mountPath: /var/lib/kmmr
      volumes:
        - name: secret
          secret:
            secretName: kmmr-2
        - name: config
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
---
# Source: kmmr/templates/masters.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kmmr-3
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-3
spec:
  replicas: 1
  serviceName: kmmr-3
  # An upgrade must not stop all at once: delete one pod after the other.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kmmr
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # A master uses up the mark of its first start, and a Secret cannot be written to.
        - name: files
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          command:
            - /usr/bin/node
            - -e
            - |
              const { copyFileSync, readdirSync } = require("node:fs");
              for (const name of readdirSync("/secret")) {
                if (!name.startsWith("..")) copyFileSync(`/secret/${name}`, `/etc/kmmr/${name}`);
              }
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: secret
              mountPath: /secret
              readOnly: true
            - name: config
              mountPath: /etc/kmmr
      containers:
        - name: kmmr
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          args: [node, --config, /etc/kmmr/kmmr.yaml]
          securityContext: *unprivileged
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              memory: 4608Mi
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet: &alive
              port: metrics
              path: /livez
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 24
          livenessProbe:
            httpGet: *alive
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet:
              port: metrics
              path: /readyz
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 3
          volumeMounts:
            - name: config
              mountPath: /etc/kmmr
            - name: data
              mountPath: /var/lib/kmmr
      volumes:
        - name: secret
          secret:
            secretName: kmmr-3
        - name: config
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
---
# Source: kmmr/templates/masters.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kmmr-4
  labels: &labels
    app.kubernetes.io/name: kmmr
    app.kubernetes.io/instance: kmmr-4
spec:
  replicas: 1
  serviceName: kmmr-4
  # An upgrade must not stop all at once: delete one pod after the other.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kmmr
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # A master uses up the mark of its first start, and a Secret cannot be written to.
        - name: files
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          command:
            - /usr/bin/node
            - -e
            - |
              const { copyFileSync, readdirSync } = require("node:fs");
              for (const name of readdirSync("/secret")) {
                if (!name.startsWith("..")) copyFileSync(`/secret/${name}`, `/etc/kmmr/${name}`);
              }
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: secret
              mountPath: /secret
              readOnly: true
            - name: config
              mountPath: /etc/kmmr
      containers:
        - name: kmmr
          image: localhost/kmmr:0.2.0
          imagePullPolicy: IfNotPresent
          args: [node, --config, /etc/kmmr/kmmr.yaml]
          securityContext: *unprivileged
          resources:
            requests:
              cpu: 200m
              memory: 512Mi
            limits:
              memory: 4608Mi
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet: &alive
              port: metrics
              path: /livez
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 24
          livenessProbe:
            httpGet: *alive
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet:
              port: metrics
              path: /readyz
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 3
          volumeMounts:
            - name: config
              mountPath: /etc/kmmr
            - name: data
              mountPath: /var/lib/kmmr
      volumes:
        - name: secret
          secret:
            secretName: kmmr-4
        - name: config
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
