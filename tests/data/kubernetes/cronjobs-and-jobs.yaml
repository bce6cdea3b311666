apiVersion: v1
items:
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    annotations:
      dkronpy/switched: "2026-12-26T05:35:15.887613161Z"
    creationTimestamp: "2026-12-26T05:33:32Z"
    generation: 3
    name: moves
    namespace: shop
    resourceVersion: "304"
    uid: d4d0faec-ce0e-4ebf-8a3d-d24de18033d4
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata: {}
      spec:
        backoffLimit: 0
        template:
          metadata: {}
          spec:
            containers:
            - command:
              - "true"
              image: busybox
              imagePullPolicy: Always
              name: c
              resources: {}
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
            dnsPolicy: ClusterFirst
            restartPolicy: Never
            schedulerName: default-scheduler
            securityContext: {}
            terminationGracePeriodSeconds: 30
    schedule: '* * * * *'
    successfulJobsHistoryLimit: 2
    suspend: false
  status:
    lastScheduleTime: "2026-12-26T05:36:00Z"
    lastSuccessfulTime: "2026-12-26T05:36:01Z"
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    creationTimestamp: "2026-12-26T05:33:32Z"
    generation: 1
    name: stays
    namespace: shop
    resourceVersion: "311"
    uid: fa91a8b3-4148-4df4-a368-96caca74b3d7
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata: {}
      spec:
        backoffLimit: 0
        template:
          metadata: {}
          spec:
            containers:
            - command:
              - "true"
              image: busybox
              imagePullPolicy: Always
              name: c
              resources: {}
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
            dnsPolicy: ClusterFirst
            restartPolicy: Never
            schedulerName: default-scheduler
            securityContext: {}
            terminationGracePeriodSeconds: 30
    schedule: '* * * * *'
    successfulJobsHistoryLimit: 2
    suspend: false
  status:
    lastScheduleTime: "2026-12-26T05:36:00Z"
    lastSuccessfulTime: "2026-12-26T05:36:01Z"
- apiVersion: batch/v1
  kind: Job
  metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-12-26T05:34:00Z"
    creationTimestamp: "2026-12-26T05:34:00Z"
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
      batch.kubernetes.io/job-name: moves-29971054
      controller-uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
      job-name: moves-29971054
    name: moves-29971054
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: moves
      uid: d4d0faec-ce0e-4ebf-8a3d-d24de18033d4
    resourceVersion: "248"
    uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
  spec:
    backoffLimit: 0
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
          batch.kubernetes.io/job-name: moves-29971054
          controller-uid: 40952972-0250-482f-98a2-c13b5dbfc3d9
          job-name: moves-29971054
      spec:
        containers:
        - command:
          - "true"
          image: busybox
          imagePullPolicy: Always
          name: c
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Never
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
  status:
    completionTime: "2026-12-26T05:34:02Z"
    conditions:
    - lastProbeTime: "2026-12-26T05:34:02Z"
      lastTransitionTime: "2026-12-26T05:34:02Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: SuccessCriteriaMet
    - lastProbeTime: "2026-12-26T05:34:02Z"
      lastTransitionTime: "2026-12-26T05:34:02Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: Complete
    ready: 0
    startTime: "2026-12-26T05:34:00Z"
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
- apiVersion: batch/v1
  kind: Job
  metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-12-26T05:36:00Z"
    creationTimestamp: "2026-12-26T05:36:00Z"
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
      batch.kubernetes.io/job-name: moves-29971056
      controller-uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
      job-name: moves-29971056
    name: moves-29971056
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: moves
      uid: d4d0faec-ce0e-4ebf-8a3d-d24de18033d4
    resourceVersion: "302"
    uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
  spec:
    backoffLimit: 0
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
          batch.kubernetes.io/job-name: moves-29971056
          controller-uid: da4bdeff-cfb1-4624-b69d-9ad5a3577345
          job-name: moves-29971056
      spec:
        containers:
        - command:
          - "true"
          image: busybox
          imagePullPolicy: Always
          name: c
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Never
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
  status:
    completionTime: "2026-12-26T05:36:01Z"
    conditions:
    - lastProbeTime: "2026-12-26T05:36:01Z"
      lastTransitionTime: "2026-12-26T05:36:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: SuccessCriteriaMet
    - lastProbeTime: "2026-12-26T05:36:01Z"
      lastTransitionTime: "2026-12-26T05:36:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: Complete
    ready: 0
    startTime: "2026-12-26T05:36:00Z"
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
- apiVersion: batch/v1
  kind: Job
  metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-12-26T05:35:00Z"
    creationTimestamp: "2026-12-26T05:35:00Z"
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: c19fdb52-703c-451c-9ebd-412d689c82ac
      batch.kubernetes.io/job-name: stays-29971055
      controller-uid: c19fdb52-703c-451c-9ebd-412d689c82ac
      job-name: stays-29971055
    name: stays-29971055
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: stays
      uid: fa91a8b3-4148-4df4-a368-96caca74b3d7
    resourceVersion: "272"
    uid: c19fdb52-703c-451c-9ebd-412d689c82ac
  spec:
    backoffLimit: 0
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: c19fdb52-703c-451c-9ebd-412d689c82ac
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: c19fdb52-703c-451c-9ebd-412d689c82ac
          batch.kubernetes.io/job-name: stays-29971055
          controller-uid: c19fdb52-703c-451c-9ebd-412d689c82ac
          job-name: stays-29971055
      spec:
        containers:
        - command:
          - "true"
          image: busybox
          imagePullPolicy: Always
          name: c
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Never
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
  status:
    completionTime: "2026-12-26T05:35:01Z"
    conditions:
    - lastProbeTime: "2026-12-26T05:35:01Z"
      lastTransitionTime: "2026-12-26T05:35:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: SuccessCriteriaMet
    - lastProbeTime: "2026-12-26T05:35:01Z"
      lastTransitionTime: "2026-12-26T05:35:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: Complete
    ready: 0
    startTime: "2026-12-26T05:35:00Z"
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
- apiVersion: batch/v1
  kind: Job
  metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-12-26T05:36:00Z"
    creationTimestamp: "2026-12-26T05:36:00Z"
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
      batch.kubernetes.io/job-name: stays-29971056
      controller-uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
      job-name: stays-29971056
    name: stays-29971056
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: stays
      uid: fa91a8b3-4148-4df4-a368-96caca74b3d7
    resourceVersion: "308"
    uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
  spec:
    backoffLimit: 0
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
          batch.kubernetes.io/job-name: stays-29971056
          controller-uid: bebb70ae-6879-4b4a-8b57-f3df2305b5f8
          job-name: stays-29971056
      spec:
        containers:
        - command:
          - "true"
          image: busybox
          imagePullPolicy: Always
          name: c
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Never
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
  status:
    completionTime: "2026-12-26T05:36:01Z"
    conditions:
    - lastProbeTime: "2026-12-26T05:36:01Z"
      lastTransitionTime: "2026-12-26T05:36:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: SuccessCriteriaMet
    - lastProbeTime: "2026-12-26T05:36:01Z"
      lastTransitionTime: "2026-12-26T05:36:01Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: Complete
    ready: 0
    startTime: "2026-12-26T05:36:00Z"
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
kind: List
metadata:
  resourceVersion: ""
